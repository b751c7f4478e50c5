// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IHoldout} from "../../src/interfaces/IHoldout.sol";
import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Code, ProjectParams} from "../../src/types/Types.sol";
import {PrizeTest} from "../support/PrizeTest.sol";

/// @dev `extendDeadline`, in a competition without a prize that has one entry.
contract DeadlineExtensionsTest is PrizeTest {
    function setUp() public override {
        super.setUp();
        openClass();
        holdout.register(id, winner, "early");
    }

    function test_extension_reopens_registration_and_moves_the_release_period() public {
        (uint40 later, uint40 releaseUntil) = (deadline + 60 days, holdout.detailsOf(id).releaseUntil + 60 days);
        vm.warp(deadline + RELEASE_DELAY - 1);
        vm.expectEmit(address(holdout));
        emit IHoldout.DeadlineExtended(id, later, later + RELEASE_DELAY, releaseUntil);
        extend(later);
        vm.warp(later - 1);
        holdout.register(id, rival, "late");

        vm.warp(later);
        vm.expectRevert(abi.encodeWithSelector(IHoldout.ReleaseTooEarly.selector, later + RELEASE_DELAY));
        holdout.release(id, TEST_SET);
        vm.expectRevert(abi.encodeWithSelector(IHoldout.TurnNotOver.selector, releaseUntil));
        holdout.skip(id);
        deadline = later;
        releaseAndCheck(Code.VALID);
        assertPhase(IHoldout.Phase.CLAIMS);
    }

    function test_outage_counts_from_the_new_deadline() public {
        uint40 later = deadline + holdout.rules().idleTime;
        extend(later);
        passUntil(later);
        setOperatorsMissing(true);
        vm.expectRevert(IHoldout.Blocked.selector);
        holdout.skip(id);
    }

    function test_deadline_is_fixed_once_the_test_set_may_be_out() public {
        vm.warp(deadline + RELEASE_DELAY);
        vm.expectRevert(abi.encodeWithSelector(IHoldout.ExtensionTooLate.selector, deadline + RELEASE_DELAY));
        extend(deadline + 1 days);
    }

    function test_deadline_is_fixed_with_a_prize_even_if_none_is_guaranteed() public {
        publish(0, 0);
        vm.expectRevert(IHoldout.HasPrize.selector);
        extend(deadline + 1 days);
    }

    function test_only_the_owner_extends() public {
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotProjectOwner.selector, address(this)));
        holdout.extendDeadline(id, deadline + 1 days);
    }

    function test_new_deadline_is_later_and_in_the_future() public {
        expectBad("deadline");
        extend(deadline);
        vm.warp(deadline + 60);
        expectBad("deadline");
        extend(deadline + 60);
    }

    function test_release_period_must_end_within_the_project() public {
        uint256 end = vm.getBlockTimestamp() + 12 * (project().openUntil - vm.getBlockNumber());
        // forge-lint: disable-next-line(unsafe-typecast) About a year from now.
        uint40 last = uint40(end) - (holdout.detailsOf(id).releaseUntil - deadline);
        expectBad("deadline");
        extend(last + 12);
        expectBad("deadline");
        extend(type(uint40).max);
        extend(last);
    }

    function test_ended_competition_stays_ended() public {
        bytes memory refusal = abi.encodeWithSelector(IHoldout.WrongPhase.selector, IHoldout.Phase.NO_WINNER);
        close();
        vm.expectRevert(refusal);
        extend(deadline + 1 days);

        openClass();
        vm.warp(deadline); // without an entry
        vm.expectRevert(refusal);
        extend(deadline + 1 days);
    }

    function test_unopened_competition_gets_no_deadline() public {
        createClass();
        vm.expectRevert(abi.encodeWithSelector(IHoldout.WrongVersion.selector, 0));
        extend(deadline);
    }

    function openClass() private {
        createClass();
        openFor(30 days, 0);
        certifyHead(Code.VALID, 0);
    }

    function createClass() private {
        ProjectParams memory params = prizeParams(0);
        (params.pool, params.maxReward) = (0, 0);
        createGated(params);
    }

    function extend(uint40 later) private {
        vm.prank(projectOwner);
        holdout.extendDeadline(id, later);
    }
}
