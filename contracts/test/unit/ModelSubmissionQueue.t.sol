// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Digests} from "../../src/libraries/Digests.sol";
import {Tokens} from "../../src/libraries/Tokens.sol";
import {Need} from "../../src/types/Market.sol";
import {Code, Outcome, ProjectParams, Submission, SubmissionStatus} from "../../src/types/Types.sol";
import {FakeAttestationCenter} from "../support/FakeAttestationCenter.sol";
import {MarketTest} from "../support/MarketTest.sol";

/// @dev Commit, reveal, and the order of the queue.
contract ModelSubmissionQueueTest is MarketTest {
    uint40 internal projectId;

    function setUp() public override {
        super.setUp();
        projectId = openProject();
    }

    // ---- commit

    /// @dev Attack: commits that are never revealed. They cost their bonds and keep no money from the others.
    function test_commit_takes_the_bond_and_reserves_nothing() public {
        skipBlocks(2);
        bytes32 commitment = commitmentOf(projectId, alice, BETTER);
        vm.expectEmit(address(market));
        emit IModelSubmission.SubmissionCommitted(projectId, 1, alice, commitment);
        uint32 index = commit(projectId, alice, BETTER);

        assertEq(index, 1);
        assertFree(projectId, POOL, BUDGET - FEE);
        assertEq(market.getProject(projectId).submissionCount, 2);
        assertEq(address(market).balance, POOL + BUDGET + BOND);
        Submission memory expected =
            Submission(alice, START + 2, SubmissionStatus.COMMITTED, Outcome.NONE, 0, 0, commitment);
        assertEq(abi.encode(market.getSubmission(projectId, index)), abi.encode(expected));
        assertSolvent();
    }

    function test_commit_reverts_on_a_wrong_bond() public {
        vm.startPrank(alice);
        vm.expectRevert(abi.encodeWithSelector(Tokens.WrongValue.selector, BOND - 1, BOND));
        market.commit{value: BOND - 1}(projectId, 0);
        vm.expectRevert(abi.encodeWithSelector(Tokens.WrongValue.selector, BOND + 1, BOND));
        market.commit{value: BOND + 1}(projectId, 0);
        vm.stopPrank();
    }

    function test_commit_reverts_while_the_baseline_is_pending() public {
        uint40 young = createProject(defaultParams());
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.ProjectNotOpen.selector, young));
        commit(young, alice, BETTER);
    }

    function test_commit_reverts_on_a_closed_project() public {
        closeBy(owner, projectId);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.ProjectNotOpen.selector, projectId));
        commit(projectId, alice, BETTER);
    }

    function test_commit_reverts_from_the_openUntil_block_on() public {
        vm.roll(OPEN_UNTIL - 1);
        commit(projectId, alice, BETTER);
        vm.roll(OPEN_UNTIL);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.ProjectNotOpen.selector, projectId));
        commit(projectId, alice, BETTER);
    }

    function test_commit_reverts_at_the_pending_limit_until_a_submission_is_final() public {
        commit(projectId, alice, "1");
        commit(projectId, alice, "2");
        commit(projectId, bob, "3");
        commit(projectId, bob, "4");
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.TooManyPending.selector, MAX_PENDING));
        commit(projectId, carol, "5");

        waitOutHead(projectId);
        market.advance(projectId, 1);
        commit(projectId, carol, "5");
    }

    function test_commit_reverts_at_the_account_limit_until_a_submission_is_final() public {
        submit(projectId, alice, "1"); // counts while it is evaluated
        commit(projectId, bob, "2");
        commit(projectId, alice, "3");
        vm.expectRevert(
            abi.encodeWithSelector(IModelSubmission.TooManyPendingOfAccount.selector, MAX_PENDING_PER_ACCOUNT)
        );
        commit(projectId, alice, "4");
        commit(projectId, bob, "4"); // the limit is per account

        settleMissed(projectId);
        commit(projectId, alice, "5");
    }

    /// @dev Both limits apply per project.
    function test_commit_limit_ignores_pending_submissions_in_other_projects() public {
        commit(projectId, alice, "1");
        commit(projectId, alice, "2");
        uint40 other = openProject();
        assertEq(commit(other, alice, "3"), 1);
    }

    /// @dev Attack: one commit in a project that can pay one reward. Another contributor can still enter, and wins if the
    ///      first is never revealed.
    function test_unrevealed_commit_does_not_block_a_project_with_a_single_reward() public {
        ProjectParams memory params = defaultParams();
        params.pool = MAX_REWARD;
        params.budget = 2 * FEE;
        uint40 small = openProject(params);
        commit(small, bob, "bafygriefer");
        uint32 honest = commit(small, alice, BETTER);

        waitOutHead(small);
        assertEq(market.advance(small, 9), 2); // also starts alice's ten blocks
        reveal(small, honest, alice, BETTER);
        settleImproved(small);
        assertFinal(small, honest, Outcome.IMPROVED);
        assertEq(creditOf(alice), BOND + MAX_REWARD);
        assertEq(creditOf(treasury), FEE);
        assertSolvent();
    }

    // ---- reveal

    function test_reveal_at_the_head_of_the_queue_opens_a_task() public {
        uint32 index = commit(projectId, alice, BETTER);
        skipBlocks(3);
        vm.expectEmit(address(market));
        emit IModelSubmission.SubmissionRevealed(projectId, index, BETTER);
        reveal(projectId, index, alice, BETTER);

        bytes32 content = keccak256(bytes(BETTER));
        Submission memory expected =
            Submission(alice, START + 3, SubmissionStatus.EVALUATING, Outcome.NONE, 1, 0, content);
        assertEq(abi.encode(market.getSubmission(projectId, index)), abi.encode(expected));
        assertFree(projectId, POOL - MAX_REWARD, BUDGET - 2 * FEE); // reserved for its task
        assertSolvent();
    }

    /// @dev Attack: an owner's sock puppet is the head, and waits for others to reveal models that the project cannot
    ///      pay for.
    function test_reveal_out_of_turn_reverts() public {
        uint32 first = commit(projectId, alice, BETTER);
        uint32 second = commit(projectId, bob, "bafybob");
        skipBlocks(1);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.SubmissionNotNext.selector, first));
        reveal(projectId, second, bob, "bafybob");
        reveal(projectId, first, alice, BETTER);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.SubmissionNotNext.selector, first));
        reveal(projectId, second, bob, "bafybob"); // nor while the first is evaluated
        settleMissed(projectId);
        reveal(projectId, second, bob, "bafybob");
        assertStatus(projectId, second, SubmissionStatus.EVALUATING);
    }

    /// @dev Attack: a transaction that both commits and reveals is copied from the mempool and front-run.
    function test_reveal_reverts_in_the_same_transaction_as_the_commit() public {
        uint32 index = commit(projectId, alice, BETTER);
        vm.expectRevert(IModelSubmission.RevealTooEarly.selector);
        reveal(projectId, index, alice, BETTER);
        skipBlocks(1);
        uint32 copy = commit(projectId, bob, BETTER); // too late: the original is first
        skipBlocks(1);
        reveal(projectId, index, alice, BETTER);
        settleImproved(projectId);
        skipBlocks(1);
        reveal(projectId, copy, bob, BETTER);
        settleMissed(projectId);
        assertFinal(projectId, index, Outcome.IMPROVED);
        assertFinal(projectId, copy, Outcome.NOT_IMPROVED);
    }

    function test_reveal_reverts_if_no_task_can_open() public {
        uint32 index = commit(projectId, alice, BETTER);
        skipBlocks(1);
        center.setMood(FakeAttestationCenter.Mood.REFUSING);
        vm.expectRevert(IModelSubmission.OpeningFailed.selector);
        reveal(projectId, index, alice, BETTER);
        assertStatus(projectId, index, SubmissionStatus.COMMITTED);
    }

    /// @dev The reveal period ends only when somebody calls `advance`, so a late reveal before that is accepted.
    function test_late_reveal_is_accepted_until_the_submission_is_final() public {
        skipBlocks(1); // no timeout runs on an empty queue
        uint32 index = commit(projectId, alice, BETTER);
        skipBlocks(UNHURRIED_BLOCKS);
        assertEq(market.advance(projectId, 9), 0); // the grace period, in which most contributors reveal
        skipBlocks(1);
        uint256 until = vm.getBlockNumber() + MIN_TURN_BLOCKS; // later than REVEAL_BLOCKS from the commit
        vm.expectEmit(address(market));
        emit IModelSubmission.HeadWaits(projectId, index, Need.REVEAL, until);
        assertEq(market.advance(projectId, 9), 1);
        vm.roll(until);
        assertEq(market.advance(projectId, 9), 0);
        skipBlocks(1);
        reveal(projectId, index, alice, BETTER);
        assertStatus(projectId, index, SubmissionStatus.EVALUATING);
    }

    function test_submission_that_misses_its_reveal_window_ends_as_unrevealed() public {
        uint32 index = commit(projectId, alice, BETTER);
        skipBlocks(UNHURRIED_BLOCKS + 1);
        market.advance(projectId, 1);
        skipBlocks(REVEAL_BLOCKS + 1);
        assertEq(market.advance(projectId, 1), 1);
        assertFinal(projectId, index, Outcome.UNREVEALED);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.SubmissionNotCommitted.selector, index));
        reveal(projectId, index, alice, BETTER);
    }

    function test_reveal_reverts_for_another_account() public {
        uint32 index = commit(projectId, alice, BETTER);
        skipBlocks(1);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotContributor.selector, bob));
        reveal(projectId, index, bob, BETTER);
    }

    function test_reveal_reverts_for_an_already_revealed_or_unknown_submission() public {
        uint32 index = submit(projectId, alice, BETTER);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.SubmissionNotCommitted.selector, index));
        reveal(projectId, index, alice, BETTER);
        settleMissed(projectId);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.SubmissionNotCommitted.selector, index));
        reveal(projectId, index, alice, BETTER);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.SubmissionNotCommitted.selector, 7));
        reveal(projectId, 7, alice, BETTER);
    }

    function test_reveal_reverts_on_different_parameters_or_salt() public {
        uint32 index = commit(projectId, alice, BETTER);
        skipBlocks(1);
        vm.expectRevert(IModelSubmission.WrongCommitment.selector);
        reveal(projectId, index, alice, "bafyother");
        vm.expectRevert(IModelSubmission.WrongCommitment.selector);
        vm.prank(alice);
        market.reveal(projectId, index, BETTER, "pepper");
    }

    function test_reveal_reverts_on_an_invalid_cid() public {
        uint32 index = commit(projectId, alice, "");
        vm.expectRevert(IModelSubmission.BadCid.selector);
        reveal(projectId, index, alice, "");
    }

    /// @dev A commitment is bound to chain, contract, project and contributor: with another of these it is refused.
    function test_reveal_reverts_on_a_commitment_for_another_chain_market_project_or_account() public {
        bytes32[4] memory commitments = [
            Digests.commitment(block.chainid + 1, address(market), projectId, alice, BETTER, SALT),
            Digests.commitment(block.chainid, address(center), projectId, alice, BETTER, SALT),
            Digests.commitment(block.chainid, address(market), projectId + 1, alice, BETTER, SALT),
            Digests.commitment(block.chainid, address(market), projectId, bob, BETTER, SALT)
        ];
        for (uint256 i = 0; i < commitments.length; ++i) {
            uint256 before = vm.snapshotState();
            vm.prank(alice);
            uint32 index = market.commit{value: BOND}(projectId, commitments[i]);
            skipBlocks(1);
            vm.expectRevert(IModelSubmission.WrongCommitment.selector);
            reveal(projectId, index, alice, BETTER);
            vm.revertToState(before);
        }
    }

    function test_commitmentOf_returns_the_expected_digest() public view {
        assertEq(market.commitmentOf(projectId, alice, BETTER, SALT), commitmentOf(projectId, alice, BETTER));
    }

    // ---- copiers

    /// @dev Attack: copy the commitment before it is revealed. The copy cannot be revealed and costs at least a fee.
    function test_attacker_that_copies_a_commitment_cannot_reveal_and_pays_for_it() public {
        submit(projectId, alice, BETTER);
        vm.prank(bob);
        uint32 copy = market.commit{value: BOND}(projectId, commitmentOf(projectId, alice, BETTER));
        settleImproved(projectId);
        skipBlocks(1);
        vm.expectRevert(IModelSubmission.WrongCommitment.selector);
        reveal(projectId, copy, bob, BETTER);

        waitOutHead(projectId);
        market.advance(projectId, 9);
        assertFinal(projectId, copy, Outcome.UNREVEALED);
        assertEq(creditOf(bob), BOND - FEE); // overtaken by the original
        assertEq(creditOf(treasury), FEE);
    }

    /// @dev Attack: copy a revealed model. The copy is evaluated later, against the original, and pays the fee.
    function test_copy_of_a_revealed_model_is_scored_against_the_original_as_champion() public {
        uint32 original = submit(projectId, alice, BETTER);
        uint32 copy = commit(projectId, bob, BETTER);
        settleImproved(projectId);
        skipBlocks(1);
        reveal(projectId, copy, bob, BETTER);
        assertEq(center.requests()[2].championIndex, original);

        settleHead(projectId, Code.VALID, 15_000, 15_000, 0);
        assertFinal(projectId, copy, Outcome.NOT_IMPROVED);
        assertEq(creditOf(bob), BOND - FEE);
        assertEq(creditOf(alice), BOND + MAX_REWARD);
    }

    /// @dev Attack: copy, and wait for the original's task to expire. The original is opened again before the copy.
    function test_original_stays_ahead_of_its_copy_after_one_expiry() public {
        uint32 original = submit(projectId, alice, BETTER);
        uint32 copy = commit(projectId, bob, BETTER);
        expireHead(projectId);
        assertEq(market.advance(projectId, 9), 1);
        assertStatus(projectId, original, SubmissionStatus.EVALUATING);
        assertStatus(projectId, copy, SubmissionStatus.COMMITTED);
    }

    // ---- readers

    function test_getSubmission_reverts_for_an_unknown_submission() public {
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.UnknownSubmission.selector, projectId, 1));
        market.getSubmission(projectId, 1);
    }
}
