// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IHoldout} from "../../src/interfaces/IHoldout.sol";
import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Code, ProjectParams} from "../../src/types/Types.sol";
import {PrizeTest} from "../support/PrizeTest.sol";

/// @dev Competitions by invitation, with and without a prize.
contract InvitationsTest is PrizeTest {
    uint256 private constant HOST_KEY = 1_001;
    uint256 private constant CODE_KEY = 1_002;
    uint256 private constant AUTHOR_KEY = 1_003;

    address private author = vm.addr(AUTHOR_KEY);
    IHoldout.Admission private none;

    function setUp() public override {
        super.setUp();
        projectOwner = vm.addr(HOST_KEY);
        fund(projectOwner);
        fund(author);
        invite(prizeParams(HALF), 2);
    }

    function test_opening_accepts_only_one_or_two_slots() public {
        createGated(prizeParams(HALF));
        for (uint8 slots = 0; slots <= 3; slots += 3) {
            expectBad("slots");
            vm.prank(projectOwner);
            holdout.openByInvitation(id, SEAL, deadline, HALF, publishedTerms(), slots);
        }
    }

    function test_paying_ones_own_gas_gives_no_further_entry() public {
        choose(list("a"), 1);
        vm.startPrank(author);
        vm.expectRevert(IHoldout.InvitationNeeded.selector);
        holdout.register(id, author, "b");
        vm.expectRevert(IHoldout.InvitationNeeded.selector);
        holdout.registerMany(id, oneAddress(author), list("b"));
        vm.stopPrank();
        vm.expectRevert(IHoldout.InvitationNeeded.selector);
        holdout.choose(id, address(this), list("b"), 1, "", none);
    }

    function test_only_the_entries_that_count_are_counted() public {
        choose(list("a", "b"), 1);
        assertEq(holdout.entryCountOf(id), 2);
        choose(list("c", "a"), 2);
        assertEq(holdout.entryCountOf(id), 2);
        choose(list("b"), 3);
        assertEq(holdout.detailsOf(id).entries, 1);
    }

    function test_code_admits_only_the_first_account_that_it_signed() public {
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadSignature.selector, vm.addr(CODE_KEY)));
        holdout.choose(id, address(this), list("a"), 1, "", admit(HOST_KEY, author));
        choose(list("a"), 1);
        vm.expectRevert(abi.encodeWithSelector(IHoldout.CodeUsed.selector, author));
        holdout.choose(id, address(this), list("a"), 1, "", admit(HOST_KEY, address(this)));
    }

    function test_code_must_come_from_the_host_of_this_competition() public {
        IHoldout.Admission memory earlier = admit(HOST_KEY, address(this));
        invite(prizeParams(HALF), 1);
        bytes memory refusal = abi.encodeWithSelector(IModelSubmission.BadSignature.selector, projectOwner);
        vm.expectRevert(refusal);
        holdout.choose(id, address(this), list("a"), 1, "", earlier);
        vm.expectRevert(refusal);
        holdout.choose(id, address(this), list("a"), 1, "", admit(AUTHOR_KEY, address(this)));
    }

    function test_choice_cannot_be_forged_replayed_or_late() public {
        choose(list("b"), 2);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadSignature.selector, author));
        holdout.choose(id, author, list("a"), 3, signChoice(list("a", "b"), 3), none);
        vm.expectRevert(abi.encodeWithSelector(IHoldout.StaleSequence.selector, 2));
        choose(list("a"), 2);
        vm.warp(deadline);
        vm.expectRevert(abi.encodeWithSelector(IHoldout.RegistrationOver.selector, deadline));
        choose(list("a"), 3);
    }

    function test_choice_must_fit_the_slots() public {
        bytes32[][4] memory wrong = [new bytes32[](0), list(0), list("a", 0), list("a", "a")];
        for (uint256 i = 0; i < wrong.length; ++i) {
            expectBad("commitments");
            choose(wrong[i], 1);
        }
        invite(prizeParams(HALF), 1);
        expectBad("commitments");
        choose(list("a", "b"), 1);
        publish(HALF, 0);
        vm.expectRevert(IHoldout.NotByInvitation.selector);
        choose(list("a"), 1);
    }

    function testFuzz_only_the_latest_choice_is_registered_and_kept_entries_keep_their_time(uint8[6] memory picks)
        public
    {
        uint256[5] memory expected;
        for (uint64 i = 0; i < picks.length; ++i) {
            (uint256 first, uint256 second) = (1 + picks[i] % 4, 1 + picks[i] / 4 % 4);
            pass(12);
            choose(first == second ? list(bytes32(first)) : list(bytes32(first), bytes32(second)), i + 1);
            for (uint256 entry = 0; entry < expected.length; ++entry) {
                if (entry != first && entry != second) expected[entry] = 0;
                else if (expected[entry] == 0) expected[entry] = vm.getBlockTimestamp();
                (uint256 registeredAt,) = holdout.entryOf(id, author, bytes32(entry));
                assertEq(registeredAt, expected[entry]);
            }
        }
    }

    function test_chosen_entry_wins_and_a_replaced_one_cannot_claim() public {
        choose(list("a"), 1);
        choose(list(commitmentBy(author, 0)), 2);
        releaseAndCheck(Code.VALID);
        vm.expectRevert(IHoldout.NotRegistered.selector);
        vm.prank(author);
        holdout.claim{value: CLAIM_BOND}(id, "a", FULL_GAIN);
        claimAs(author, 0, FULL_GAIN);
        pass(CLAIM_TIME);
        win(FULL_GAIN);
        assertEq(submissions.creditOf(author, token), PRIZE);
    }

    function test_class_without_a_prize_takes_no_claim_and_costs_two_fees() public {
        fund(projectOwner);
        invite(classParams(), 1);
        choose(list("a"), 1);
        releaseAndCheck(Code.VALID);
        assertEq(submissions.coveredEntries(id), 2);
        vm.expectRevert(IHoldout.NoPrize.selector);
        vm.prank(author);
        holdout.claim{value: CLAIM_BOND}(id, "a", FULL_GAIN);
        pass(CLAIM_TIME);
        assertEnding(IHoldout.Ending.NONE);
        drain();
        assertOwnerPaid(0, 2);
    }

    function test_project_with_another_gate_needs_a_reward() public {
        ProjectParams memory params = classParams();
        expectBad("maxReward");
        submissions.createGatedProject{value: params.budget}(params, rival);
    }

    // ---- helpers

    function classParams() private view returns (ProjectParams memory params) {
        params = prizeParams(0);
        (params.pool, params.maxReward) = (0, 0);
    }

    function invite(ProjectParams memory params, uint8 slots) private {
        createGated(params);
        deadline = uint40(vm.getBlockTimestamp()) + 30 days;
        vm.prank(projectOwner);
        holdout.openByInvitation(id, SEAL, deadline, params.maxReward / 2, publishedTerms(), slots);
        certifyHead(Code.VALID, 0);
    }

    /// @dev Send the author's choice as a relayer does.
    function choose(bytes32[] memory commitments, uint64 sequence) private {
        holdout.choose(id, author, commitments, sequence, signChoice(commitments, sequence), admit(HOST_KEY, author));
    }

    function signChoice(bytes32[] memory commitments, uint64 sequence) private view returns (bytes memory) {
        bytes32 kind = keccak256("Choice(uint256 projectId,bytes32[] commitments,uint64 sequence)");
        return signForHoldout(AUTHOR_KEY, abi.encode(kind, id, keccak256(abi.encodePacked(commitments)), sequence));
    }

    function admit(uint256 hostKey, address account) private view returns (IHoldout.Admission memory) {
        address code = vm.addr(CODE_KEY);
        bytes memory invitation = abi.encode(keccak256("Invitation(uint256 projectId,address code)"), id, code);
        bytes memory joining = abi.encode(keccak256("Join(uint256 projectId,address account)"), id, account);
        return IHoldout.Admission(code, signForHoldout(hostKey, invitation), signForHoldout(CODE_KEY, joining));
    }

    function list(bytes32 only) private pure returns (bytes32[] memory commitments) {
        commitments = new bytes32[](1);
        commitments[0] = only;
    }

    function list(bytes32 first, bytes32 second) private pure returns (bytes32[] memory commitments) {
        commitments = new bytes32[](2);
        (commitments[0], commitments[1]) = (first, second);
    }
}
