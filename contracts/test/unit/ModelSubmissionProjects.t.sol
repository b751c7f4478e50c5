// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Digests} from "../../src/libraries/Digests.sol";
import {Tokens} from "../../src/libraries/Tokens.sol";
import {
    Code,
    Outcome,
    Project,
    ProjectParams,
    ProjectStatus,
    RewardRule,
    Submission,
    SubmissionStatus,
    TaskRequest,
    Terms
} from "../../src/types/Types.sol";
import {FakeAttestationCenter} from "../support/FakeAttestationCenter.sol";
import {MarketTest} from "../support/MarketTest.sol";

/// @dev The start of a project: creation, baseline, top-ups and metadata.
contract ModelSubmissionProjectsTest is MarketTest {
    // ---- creation

    function test_createProject_escrows_the_funds_and_opens_the_baseline_task() public {
        ProjectParams memory params = defaultParams();
        vm.expectEmit(address(market));
        emit IModelSubmission.ProjectCreated(1, owner, params);
        uint40 projectId = createProject(params);

        assertEq(projectId, 1);
        assertEq(market.projectCount(), 1);
        assertEq(address(market).balance, POOL + BUDGET);
        assertStatus(projectId, ProjectStatus.BASELINE);
        assertFree(projectId, POOL, BUDGET - FEE);
        assertSolvent();
    }

    function test_getProject_returns_every_field_of_a_new_project() public {
        ProjectParams memory params = disputable();
        params.token = address(token);
        params.rewardRule = RewardRule.LINEAR;
        params.rewardRate = RATE;
        params.ownerPaysMisses = true;
        skipBlocks(7);
        uint40 projectId = createProject(params);

        Terms memory terms = Terms(ARCHITECTURE, INITIAL, EVALUATOR, 32, 10_000, 2);
        Project memory expected = Project({
            status: ProjectStatus.BASELINE,
            owner: owner,
            token: address(token),
            createdAt: START + 7,
            poolFree: POOL,
            budgetFree: BUDGET - FEE,
            submissionCount: 1,
            head: 0,
            headSince: START + 7,
            evaluated: 0,
            championIndex: 0,
            championScore: 0,
            baselineScore: 0,
            rewardsPaid: 0,
            rewardRule: RewardRule.LINEAR,
            maxReward: MAX_REWARD,
            rewardRate: RATE,
            bond: BOND,
            fee: FEE,
            minGain: MIN_GAIN,
            worseTolerance: WORSE_TOLERANCE,
            quorumBps: 6_700,
            seedDelay: 4,
            maxAttempts: 3,
            attemptBlocks: 50,
            revealBlocks: REVEAL_BLOCKS,
            disputeBlocks: DISPUTE_BLOCKS,
            openUntil: OPEN_UNTIL,
            ownerPaysMisses: true,
            termsHash: Digests.termsHash(terms),
            reserved: 0
        });
        assertEq(abi.encode(market.getProject(projectId)), abi.encode(expected));
        (address paidIn, uint96 fee) = market.feeOf(projectId);
        assertEq(paidIn, address(token));
        assertEq(fee, FEE);
    }

    function test_baseline_is_submission_0_and_is_compared_with_itself() public {
        uint40 projectId = createProject(defaultParams());

        bytes32 terms = Digests.termsHash(Terms(ARCHITECTURE, INITIAL, EVALUATOR, 32, 10_000, 2));
        Submission memory expected = Submission({
            contributor: owner,
            since: START,
            status: SubmissionStatus.EVALUATING,
            outcome: Outcome.NONE,
            opening: 1,
            k: 0,
            content: terms
        });
        assertEq(abi.encode(market.getSubmission(projectId, 0)), abi.encode(expected));
        assertEq(center.requests().length, 1);
        bytes32 taskId = taskOf(projectId, 0, 0);
        TaskRequest memory request = TaskRequest({
            taskId: taskId,
            projectId: projectId,
            submissionIndex: 0,
            opening: 0,
            inputRoot: Digests.inputRoot(taskId, terms, terms, terms, 0),
            k: 0,
            championIndex: 0,
            quorumBps: 6_700,
            attemptBlocks: 50,
            seedDelay: 4,
            maxAttempts: 3
        });
        assertEq(abi.encode(center.requests()[0]), abi.encode(request));
    }

    function test_baseline_stays_revealed_while_the_attestation_center_refuses_the_task() public {
        center.setMood(FakeAttestationCenter.Mood.REFUSING);
        uint40 projectId = createProject(defaultParams());
        assertStatus(projectId, 0, SubmissionStatus.REVEALED);
        assertFree(projectId, POOL, BUDGET); // nothing is reserved before a task opens
        assertSolvent();

        center.setMood(FakeAttestationCenter.Mood.WILLING);
        assertEq(market.advance(projectId, 5), 1);
        assertStatus(projectId, 0, SubmissionStatus.EVALUATING);
        assertFree(projectId, POOL, BUDGET - FEE);
    }

    function test_createProject_reverts_on_a_wrong_eth_amount() public {
        ProjectParams memory params = defaultParams();
        uint256 due = POOL + BUDGET;
        vm.prank(owner);
        vm.expectRevert(abi.encodeWithSelector(Tokens.WrongValue.selector, due - 1, due));
        market.createProject{value: due - 1}(params);
        vm.prank(owner);
        vm.expectRevert(abi.encodeWithSelector(Tokens.WrongValue.selector, due + 1, due));
        market.createProject{value: due + 1}(params);
    }

    function test_createProject_does_not_overflow_with_the_largest_amounts() public {
        ProjectParams memory params = defaultParams();
        params.pool = type(uint96).max;
        params.budget = type(uint96).max / 2;
        vm.deal(owner, type(uint128).max);
        uint40 projectId = createProject(params);
        assertFree(projectId, type(uint96).max, type(uint96).max / 2 - FEE);
        assertSolvent();
    }

    // ---- baseline

    function test_valid_baseline_opens_the_project_with_its_score() public {
        uint40 projectId = createProject(defaultParams());
        skipBlocks(9);
        bytes32 taskId = headTask(projectId);
        vm.expectEmit(address(market));
        emit IModelSubmission.SubmissionSettled(projectId, 0, taskId, Outcome.NOT_IMPROVED, -77, -78, 0);
        vm.expectEmit(address(market));
        emit IModelSubmission.ProjectOpened(projectId, -78);
        settleHead(projectId, Code.VALID, -77, -78, 0);

        Project memory project = market.getProject(projectId);
        assertStatus(projectId, ProjectStatus.OPEN);
        assertFinal(projectId, 0, Outcome.NOT_IMPROVED);
        assertEq(project.championScore, -78);
        assertEq(project.championIndex, 0);
        assertEq(project.baselineScore, 0); // a fixed reward needs none
        assertEq(project.evaluated, 0);
        assertEq(project.head, 1);
        assertEq(project.headSince, START + 9);
        assertFree(projectId, POOL, BUDGET - FEE);
        assertEq(coinOf(owner), 0); // the baseline has no bond
        assertOperatorsPaid();
        assertSolvent();
    }

    /// @dev A valid baseline is neither better nor worse than itself, for any bound.
    function test_baseline_with_a_gain_or_loss_opens_the_project_without_a_reward() public {
        int64[2] memory bounds = [int64(9_000), -9_000];
        for (uint256 i = 0; i < 2; ++i) {
            uint40 projectId = createProject(defaultParams());
            settleHead(projectId, Code.VALID, 0, bounds[i], bounds[i]);
            assertStatus(projectId, ProjectStatus.OPEN);
            assertFinal(projectId, 0, Outcome.NOT_IMPROVED);
            assertEq(market.getProject(projectId).poolFree, POOL);
        }
        assertEq(coinOf(owner), 0);
    }

    function test_invalid_baseline_cancels_the_project_and_refunds_all_but_the_fee() public {
        assertBaselineFails(Code.INVALID, Outcome.INVALID);
    }

    function test_unavailable_baseline_cancels_the_project_and_refunds_all_but_the_fee() public {
        assertBaselineFails(Code.UNAVAILABLE, Outcome.UNAVAILABLE);
    }

    function test_evaluator_failure_on_the_baseline_cancels_and_refunds_all_but_the_fee() public {
        assertBaselineFails(Code.EVALUATOR_FAILED, Outcome.EVALUATOR_FAILED);
    }

    function test_baseline_that_expires_twice_cancels_the_project_with_a_full_refund() public {
        uint40 projectId = createProject(defaultParams());
        vm.expectEmit(address(market));
        emit IModelSubmission.SubmissionReopened(projectId, 0);
        expireHead(projectId);
        assertStatus(projectId, 0, SubmissionStatus.REVEALED);
        assertFree(projectId, POOL, BUDGET);
        assertEq(market.advance(projectId, 9), 1);
        assertEq(center.requests()[1].opening, 1);
        assertEq(center.requests()[1].k, 0);

        vm.expectEmit(address(market));
        emit IModelSubmission.SubmissionSettled(projectId, 0, taskOf(projectId, 0, 1), Outcome.EXPIRED, 0, 0, 0);
        vm.expectEmit(address(market));
        emit IModelSubmission.ProjectCancelled(projectId);
        expireHead(projectId);
        assertFinal(projectId, 0, Outcome.EXPIRED);
        assertStatus(projectId, ProjectStatus.CANCELLED);
        assertEq(coinOf(owner), POOL + BUDGET);
        assertFree(projectId, 0, 0);
        assertSolvent();
    }

    function test_project_is_cancelled_after_the_timeout_if_its_baseline_task_cannot_open() public {
        center.setMood(FakeAttestationCenter.Mood.REFUSING);
        uint40 projectId = createProject(defaultParams());
        skipBlocks(OPEN_TIMEOUT);
        assertEq(market.advance(projectId, 1), 0);

        skipBlocks(1);
        vm.expectEmit(address(market));
        emit IModelSubmission.SubmissionSettled(projectId, 0, 0, Outcome.CANCELLED, 0, 0, 0);
        vm.expectEmit(address(market));
        emit IModelSubmission.ProjectCancelled(projectId);
        vm.expectEmit(address(market));
        emit IModelSubmission.Credited(owner, COIN, POOL + BUDGET);
        assertEq(market.advance(projectId, 1), 1);
        assertFinal(projectId, 0, Outcome.CANCELLED);
        assertEq(coinOf(owner), POOL + BUDGET);
        assertSolvent();
    }

    function test_cancelled_project_has_nothing_left_to_withdraw_or_close() public {
        uint40 projectId = createProject(defaultParams());
        settleHead(projectId, Code.INVALID, 0, 0, 0);

        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.ProjectNotOpen.selector, projectId));
        closeBy(owner, projectId);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.ProjectStillOpen.selector, projectId));
        withdrawEscrowBy(owner, projectId);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.ProjectNotOpen.selector, projectId));
        market.commit{value: BOND}(projectId, 0);
        assertEq(market.advance(projectId, 9), 0);
    }

    // ---- top-up

    function test_topUp_by_anyone_adds_to_the_pool_and_budget() public {
        uint40 projectId = openProject();
        vm.expectEmit(address(market));
        emit IModelSubmission.ToppedUp(projectId, 7, 11);
        vm.prank(outsider);
        market.topUp{value: 18}(projectId, 7, 11);
        assertFree(projectId, POOL + 7, BUDGET - FEE + 11);
        assertSolvent();
    }

    function test_topUp_during_the_baseline_is_refunded_with_the_rest() public {
        uint40 projectId = createProject(defaultParams());
        vm.prank(outsider);
        market.topUp{value: 18}(projectId, 7, 11);
        settleHead(projectId, Code.INVALID, 0, 0, 0);
        assertEq(coinOf(owner), POOL + BUDGET + 18 - FEE);
        assertSolvent();
    }

    /// @dev Attack: fill the pool while a task runs, so that returning its reservation overflows and the task never
    ///      ends.
    function test_topUp_limit_of_the_pool_includes_the_reward_reserved_for_a_running_task() public {
        useToken();
        uint40 projectId = openProject();
        submit(projectId, alice, BETTER);
        fillPool(projectId, type(uint96).max - POOL); // all in the pool or reserved
        expireHead(projectId);
        assertStatus(projectId, 1, SubmissionStatus.REVEALED);
        assertEq(market.getProject(projectId).poolFree, type(uint96).max);
        assertSolvent();
    }

    /// @dev Attack: fill the pool while a reward is withheld, so that no ruling can return it.
    function test_topUp_limit_of_the_pool_includes_a_withheld_reward() public {
        useToken();
        uint40 projectId = openProject(disputable());
        uint32 index = submit(projectId, alice, BETTER);
        settleImproved(projectId);
        fillPool(projectId, type(uint96).max - POOL);
        disputeBy(outsider, projectId, index);
        center.resolve(projectId, index, true);
        assertEq(market.getProject(projectId).poolFree, type(uint96).max);
        assertSolvent();
    }

    /// @dev Attack: make the budget so large that returning a reserved fee overflows.
    function test_topUp_limit_of_the_budget_leaves_headroom_for_refunds() public {
        useToken();
        uint40 projectId = openProject();
        submit(projectId, alice, BETTER);
        uint96 most = type(uint96).max / 2 - (BUDGET - FEE);
        vm.startPrank(outsider);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadParameter.selector, "budget"));
        market.topUp(projectId, 0, most + 1);
        market.topUp(projectId, 0, most);
        vm.stopPrank();
        settleMissed(projectId);
        assertSolvent();
    }

    function test_topUp_reverts_on_a_wrong_eth_amount() public {
        uint40 projectId = openProject();
        vm.startPrank(outsider);
        vm.expectRevert(abi.encodeWithSelector(Tokens.WrongValue.selector, 17, 18));
        market.topUp{value: 17}(projectId, 7, 11);
        vm.expectRevert(abi.encodeWithSelector(Tokens.WrongValue.selector, 19, 18));
        market.topUp{value: 19}(projectId, 7, 11);
        vm.stopPrank();
    }

    function test_topUp_reverts_after_the_project_ends() public {
        uint40 cancelled = createProject(defaultParams());
        settleHead(cancelled, Code.INVALID, 0, 0, 0);
        uint40 suspended = openProject();
        submit(suspended, alice, BETTER);
        settleHead(suspended, Code.EVALUATOR_FAILED, 0, 0, 0);
        uint40 closed = openProject();
        closeBy(owner, closed);
        uint40[3] memory ids = [cancelled, suspended, closed];
        for (uint256 i = 0; i < ids.length; ++i) {
            vm.expectRevert(abi.encodeWithSelector(IModelSubmission.ProjectNotOpen.selector, ids[i]));
            vm.prank(outsider);
            market.topUp{value: 18}(ids[i], 7, 11);
        }
    }

    // ---- metadata

    function test_setMetadata_by_the_owner_emits_an_event_in_any_state() public {
        uint40 projectId = createProject(defaultParams());
        vm.expectEmit(address(market));
        emit IModelSubmission.MetadataChanged(projectId, "bafynew");
        vm.prank(owner);
        market.setMetadata(projectId, "bafynew");

        settleHead(projectId, Code.INVALID, 0, 0, 0);
        vm.expectEmit(address(market));
        emit IModelSubmission.MetadataChanged(projectId, "bafylast");
        vm.prank(owner);
        market.setMetadata(projectId, "bafylast");
    }

    function test_setMetadata_reverts_for_a_non_owner() public {
        uint40 projectId = openProject();
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotProjectOwner.selector, timelock));
        vm.prank(timelock);
        market.setMetadata(projectId, "bafynew");
    }

    function test_setMetadata_reverts_on_an_invalid_cid() public {
        uint40 projectId = openProject();
        vm.expectRevert(IModelSubmission.BadCid.selector);
        vm.prank(owner);
        market.setMetadata(projectId, "");
    }

    // ---- unknown projects

    function test_calls_for_an_unknown_project_revert() public {
        openProject();
        bytes[9] memory calls = [
            abi.encodeCall(market.getProject, (2)),
            abi.encodeCall(market.getSubmission, (2, 0)),
            abi.encodeCall(market.topUp, (2, 0, 0)),
            abi.encodeCall(market.setMetadata, (2, METADATA)),
            abi.encodeCall(market.closeProject, (2)),
            abi.encodeCall(market.withdrawEscrow, (2)),
            abi.encodeCall(market.commit, (2, 0)),
            abi.encodeCall(market.reveal, (2, 0, BETTER, SALT)),
            abi.encodeCall(market.advance, (2, 1))
        ];
        for (uint256 i = 0; i < calls.length; ++i) {
            (bool succeeded, bytes memory returned) = address(market).call(calls[i]);
            assertFalse(succeeded, "accepted an unknown project");
            assertEq(returned, abi.encodeWithSelector(IModelSubmission.UnknownProject.selector, 2));
        }
    }

    // ---- helpers

    function useToken() private {
        asset = address(token);
        token.mint(outsider, type(uint128).max);
    }

    /// @dev Check that `most` is the largest pool that can be added, then add it.
    function fillPool(uint40 projectId, uint96 most) private {
        vm.startPrank(outsider);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadParameter.selector, "pool"));
        market.topUp(projectId, most + 1, 0);
        market.topUp(projectId, most, 0);
        vm.stopPrank();
    }

    function assertBaselineFails(Code code, Outcome outcome) private {
        uint40 projectId = createProject(defaultParams());
        vm.expectEmit(address(market));
        emit IModelSubmission.ProjectCancelled(projectId);
        vm.expectEmit(address(market));
        emit IModelSubmission.Credited(owner, COIN, POOL + BUDGET - FEE);
        settleHead(projectId, code, 0, 0, 0);

        assertStatus(projectId, ProjectStatus.CANCELLED);
        assertFinal(projectId, 0, outcome);
        assertEq(coinOf(owner), POOL + BUDGET - FEE);
        assertEq(coinOf(treasury), 0);
        assertFree(projectId, 0, 0);
        assertOperatorsPaid();
        assertSolvent();
    }

    function assertOperatorsPaid() private view {
        assertEq(coinOf(performer), PERFORMER_FEE);
        assertEq(coinOf(aggregator), AGGREGATOR_FEE);
        assertEq(center.unclaimedIn(COIN), ATTESTERS_FEE);
    }

    function coinOf(address account) private view returns (uint256) {
        return market.creditOf(account, COIN);
    }
}
