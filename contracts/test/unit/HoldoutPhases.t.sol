// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {Holdout} from "../../src/Holdout.sol";
import {HoldoutDesk} from "../../src/HoldoutDesk.sol";
import {IHoldout} from "../../src/interfaces/IHoldout.sol";
import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Tokens} from "../../src/libraries/Tokens.sol";
import {Code} from "../../src/types/Types.sol";
import {HoldoutTest} from "../support/HoldoutTest.sol";
import {defaultRules} from "../support/NetworkRules.sol";

/// @dev The checks of each call, from the opening of a competition to its first turn.
contract HoldoutPhasesTest is HoldoutTest {
    HoldoutDesk private constant NO_DESK = HoldoutDesk(address(0xdead));

    function setUp() public override {
        super.setUp();
        openCompetition(competitionParams());
    }

    function test_constructor_stores_the_periods_and_rejects_zero_claim_or_turn_time() public {
        (uint256 releaseDelay, uint256 claimTime, uint256 turnTime) = holdout.periods();
        assertEq(abi.encode(releaseDelay, claimTime, turnTime), abi.encode(RELEASE_DELAY, CLAIM_TIME, TURN_TIME));
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadParameter.selector, "claimTime"));
        new Holdout(market, administration, treasury, 1, 0, 1, defaultRules(), NO_DESK);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadParameter.selector, "turnTime"));
        new Holdout(market, administration, treasury, 1, 1, 0, defaultRules(), NO_DESK);
    }

    function test_constructor_stores_the_rules_and_rejects_impossible_ones() public {
        assertEq(abi.encode(holdout.rules()), abi.encode(defaultRules()));
        string[4] memory names = ["idleTime", "maxAttempts", "attemptBlocks", "attemptBlocks"];
        for (uint256 i = 0; i < names.length; ++i) {
            IHoldout.Rules memory rules = defaultRules();
            if (i == 0) rules.idleTime = 0;
            if (i == 1) rules.maxAttempts = 0;
            if (i == 2) rules.attemptBlocks = 0;
            if (i == 3) (rules.maxAttempts, rules.attemptBlocks) = (1, 7_999);
            vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadParameter.selector, names[i]));
            new Holdout(market, administration, treasury, 1, 1, 1, rules, NO_DESK);
        }
    }

    function test_constructor_rejects_a_desk_without_code() public {
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotDeployed.selector, "holdoutDesk", NO_DESK));
        new Holdout(market, administration, treasury, 1, 1, 1, defaultRules(), NO_DESK);
    }

    // ---- open

    function test_open_by_the_owner_starts_registration() public {
        createGated(competitionParams(), address(holdout));
        IHoldout.Competition memory expected;
        assertEq(abi.encode(competition()), abi.encode(expected));

        vm.expectEmit(address(holdout));
        emit IHoldout.CompetitionOpened(projectId, SEAL, DEADLINE, DEADLINE + RELEASE_DELAY);
        vm.prank(owner);
        holdout.open(projectId, SEAL, DEADLINE);
        (expected.phase, expected.seal) = (IHoldout.Phase.REGISTRATION, SEAL);
        (expected.deadline, expected.releaseFrom) = (DEADLINE, DEADLINE + RELEASE_DELAY);
        assertEq(abi.encode(competition()), abi.encode(expected));
    }

    /// @dev Attack: the owner swaps the test set or moves the deadline.
    function test_open_reverts_if_called_twice() public {
        expectWrongPhase(IHoldout.Phase.REGISTRATION);
        vm.prank(owner);
        holdout.open(projectId, 0, DEADLINE + 1);
    }

    function test_open_reverts_for_a_non_owner_or_a_past_deadline() public {
        createGated(competitionParams(), address(holdout));
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotProjectOwner.selector, bob));
        vm.prank(bob);
        holdout.open(projectId, SEAL, DEADLINE);
        vm.warp(DEADLINE);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadParameter.selector, "deadline"));
        vm.prank(owner);
        holdout.open(projectId, SEAL, DEADLINE);
    }

    function test_open_reverts_for_a_deadline_after_the_end_of_the_project() public {
        createGated(competitionParams(), address(holdout));
        uint40 end = OPENED_AT + 12 * (OPEN_UNTIL - START);
        vm.startPrank(owner);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadParameter.selector, "deadline"));
        holdout.open(projectId, SEAL, end + 12);
        holdout.open(projectId, SEAL, end);
    }

    /// @dev With another gate, the market would not enforce claims and would accept direct commits.
    function test_open_reverts_for_a_project_without_this_gate() public {
        createGated(defaultParams(), outsider);
        uint40[2] memory projects = [projectId, openProject()];
        for (uint256 i = 0; i < projects.length; ++i) {
            vm.expectRevert(abi.encodeWithSelector(IHoldout.WrongGate.selector, projects[i]));
            vm.prank(owner);
            holdout.open(projects[i], SEAL, DEADLINE);
        }
    }

    function test_open_reverts_for_a_cancelled_project() public {
        createGated(competitionParams(), address(holdout));
        settleHead(projectId, Code.INVALID, 0, 0, 0);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.ProjectNotOpen.selector, projectId));
        vm.prank(owner);
        holdout.open(projectId, SEAL, DEADLINE);
    }

    // ---- register

    function test_registration_by_anyone_is_recorded_once_for_the_author() public {
        bytes32 commitment = commitmentOf(projectId, alice, BETTER);
        vm.warp(DEADLINE - 1);
        vm.expectEmit(address(holdout));
        emit IHoldout.ModelRegistered(projectId, alice, commitment);
        register(alice);
        (uint256 registeredAt, uint256 number) = holdout.entryOf(projectId, alice, commitment);
        assertEq(abi.encode(registeredAt, number), abi.encode(DEADLINE - 1, 0));
        vm.expectRevert(IHoldout.AlreadyRegistered.selector);
        register(alice);
    }

    /// @dev Attack: a model that was trained on the released test set.
    function test_register_reverts_at_and_after_the_deadline() public {
        vm.warp(DEADLINE);
        assertPhase(IHoldout.Phase.AWAITING_TEST_SET);
        vm.expectRevert(abi.encodeWithSelector(IHoldout.RegistrationOver.selector, DEADLINE));
        register(alice);
    }

    function test_register_reverts_if_the_competition_was_never_opened() public {
        createGated(competitionParams(), address(holdout));
        expectWrongPhase(IHoldout.Phase.NONE);
        register(alice);
    }

    // ---- release

    function test_anyone_with_the_test_set_can_release_it_once_to_start_claims() public {
        uint40 claimsUntil = DEADLINE + RELEASE_DELAY + CLAIM_TIME;
        vm.expectEmit(address(holdout));
        emit IHoldout.HoldoutReleased(projectId, TEST_SET, claimsUntil, TURN_TIME);
        releaseTestSet();
        assertEq(competition().data, TEST_SET);
        assertEq(uint256(competition().claimsUntil), claimsUntil);
        assertEq(uint256(competition().turnUntil), 0);
        expectWrongPhase(IHoldout.Phase.CLAIMS);
        holdout.release(projectId, TEST_SET);
    }

    /// @dev Attack: a reorg moves a registration that was made after the release to before the deadline.
    function test_release_reverts_before_the_delay_ends() public {
        expectWrongPhase(IHoldout.Phase.REGISTRATION);
        holdout.release(projectId, TEST_SET);
        vm.warp(DEADLINE + RELEASE_DELAY - 1);
        vm.expectRevert(abi.encodeWithSelector(IHoldout.ReleaseTooEarly.selector, DEADLINE + RELEASE_DELAY));
        holdout.release(projectId, TEST_SET);
    }

    function test_release_reverts_for_the_wrong_file() public {
        vm.warp(DEADLINE + RELEASE_DELAY);
        vm.expectRevert(IHoldout.WrongTestSet.selector);
        vm.prank(owner);
        holdout.release(projectId, keccak256("easier rows"));
    }

    function test_only_the_owner_can_release_an_unsealed_test_set() public {
        createGated(competitionParams(), address(holdout));
        settleHead(projectId, Code.VALID, 0, 0, 0);
        vm.prank(owner);
        holdout.open(projectId, 0, DEADLINE);
        vm.warp(DEADLINE + RELEASE_DELAY);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotProjectOwner.selector, address(this)));
        holdout.release(projectId, TEST_SET);
        vm.startPrank(owner);
        vm.expectRevert(IHoldout.WrongTestSet.selector);
        holdout.release(projectId, 0);
        holdout.release(projectId, TEST_SET);
        assertPhase(IHoldout.Phase.CLAIMS);
    }

    /// @dev Turns would run out while the market refuses every submission.
    function test_release_reverts_while_the_baseline_is_pending() public {
        createGated(competitionParams(), address(holdout));
        vm.prank(owner);
        holdout.open(projectId, SEAL, DEADLINE);
        vm.warp(DEADLINE + RELEASE_DELAY);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.ProjectNotOpen.selector, projectId));
        holdout.release(projectId, TEST_SET);
    }

    // ---- claim

    function test_registered_model_can_be_claimed_once() public {
        bytes32 commitment = commitmentOf(projectId, alice, BETTER);
        register(alice);
        releaseTestSet();
        skipTime(CLAIM_TIME - 1);
        vm.expectEmit(address(holdout));
        emit IHoldout.ClaimMade(projectId, 1, alice, commitment, 1_000);
        assertEq(uint256(claim(alice, 1_000)), 1);

        IHoldout.Claim memory expected =
            IHoldout.Claim(alice, BOND, commitment, 1_000, OPENED_AT, IHoldout.ClaimStatus.STANDING);
        assertEq(abi.encode(claimAt(1)), abi.encode(expected));
        assertEq(holdout.escrowOf(COIN), BOND);
        vm.expectRevert(abi.encodeWithSelector(IHoldout.AlreadyClaimed.selector, 1));
        claim(alice, 2_000);
    }

    /// @dev Attack: somebody claims a false gain for an author's registration, so that the author cannot claim.
    function test_claim_reverts_for_the_registration_of_another_author() public {
        register(alice);
        releaseTestSet();
        vm.expectRevert(IHoldout.NotRegistered.selector);
        vm.prank(bob);
        holdout.claim{value: BOND}(projectId, commitmentOf(projectId, alice, BETTER), 2_000);
    }

    function test_claim_reverts_for_too_small_a_gain_or_the_wrong_bond() public {
        register(alice);
        releaseTestSet();
        vm.expectRevert(abi.encodeWithSelector(IHoldout.GainTooSmall.selector, MIN_GAIN));
        claim(alice, 999);
        vm.expectRevert(abi.encodeWithSelector(Tokens.WrongValue.selector, BOND - 1, BOND));
        vm.prank(alice);
        holdout.claim{value: BOND - 1}(projectId, commitmentOf(projectId, alice, BETTER), 1_000);
    }

    function test_claim_reverts_outside_the_claim_period() public {
        register(alice);
        expectWrongPhase(IHoldout.Phase.REGISTRATION);
        claim(alice, 1_000);
        releaseTestSet();
        skipTime(CLAIM_TIME);
        expectWrongPhase(IHoldout.Phase.NO_WINNER);
        claim(alice, 1_000);
    }

    function test_earlier_registration_ranks_higher_on_equal_gains() public {
        register(bob);
        skipTime(1);
        register(alice);
        releaseTestSet();
        claim(alice, 2_000);
        claim(bob, 2_000);
        assertEq(uint256(competition().best), 2);
    }

    function test_claimsOf_pagination_ends_with_the_last_claim() public {
        rankThree();
        IHoldout.Claim[] memory page = holdout.claimsOf(projectId, 2, type(uint32).max);
        assertEq(abi.encode(page.length, page[0].author, page[1].author), abi.encode(2, bob, carol));
        assertEq(holdout.claimsOf(projectId, 1, 2).length, 2);
        assertEq(holdout.claimsOf(projectId, 9, 2).length, 0);
        vm.expectRevert(abi.encodeWithSelector(IHoldout.UnknownClaim.selector, projectId, 0));
        holdout.claimsOf(projectId, 0, 1);
    }

    // ---- enter

    function test_enter_reverts_during_the_claim_period() public {
        register(alice);
        releaseTestSet();
        claim(alice, 1_000);
        skipTime(CLAIM_TIME - 1);
        expectWrongPhase(IHoldout.Phase.CLAIMS);
        enter(alice);
        skipTime(1);
        assertTurn(1);
    }

    /// @dev Attack: a rival starts the short reveal period while the author is offline.
    function test_enter_reverts_for_anyone_but_the_top_claimant() public {
        rankThree();
        vm.expectRevert(abi.encodeWithSelector(IHoldout.NotYourTurn.selector, alice));
        enter(bob);
    }

    function test_enter_by_the_top_claimant_commits_its_model_once() public {
        rankThree();
        vm.expectEmit(address(holdout));
        emit IHoldout.ClaimEntered(projectId, 1, 1);
        enter(alice);
        assertEq(market.getSubmission(projectId, 1).contributor, alice);
        assertEq(market.getSubmission(projectId, 1).content, claimAt(1).commitment);
        for (uint32 index = 0; index < 3; ++index) {
            (bytes32 data, uint32 gain) = holdout.dataFor(projectId, index);
            assertEq(abi.encode(data, gain), index == 1 ? abi.encode(TEST_SET, ALICE_GAIN) : abi.encode(0, 0));
        }
        expectWrongPhase(IHoldout.Phase.VERIFICATION);
        enter(alice);
    }

    function test_calls_of_version_2_are_rejected() public {
        rankThree();
        bytes memory reason = abi.encodeWithSelector(IHoldout.WrongVersion.selector, 1);
        vm.expectRevert(reason);
        holdout.enterAndReveal(projectId, BETTER, SALT);
        vm.expectRevert(reason);
        holdout.claimFor(projectId, alice, 0, 1, 0, "");
        vm.expectRevert(reason);
        holdout.prolong(projectId);
        assertEq(uint256(holdout.taskKindOf(projectId, enter(alice))), uint256(IHoldout.TaskKind.OTHER));
    }

    function test_one_task_decides_a_competition_with_a_thousand_registrations() public {
        for (uint160 i = 1; i < 1_000; ++i) {
            holdout.register(projectId, address(i), bytes32(uint256(i)));
        }
        register(alice);
        releaseTestSet();
        claim(alice, ALICE_GAIN);
        skipTime(CLAIM_TIME);
        verify(alice, ALICE_GAIN);
        assertPhase(IHoldout.Phase.WON);
        assertEq(center.requests().length, 2); // the other one is the baseline's
    }

    function test_eth_from_anyone_but_the_market_is_rejected() public {
        vm.prank(alice);
        (, bytes memory reason) = address(holdout).call{value: 1}("");
        assertEq(reason, abi.encodeWithSelector(IHoldout.NotMarket.selector, alice));
    }
}
