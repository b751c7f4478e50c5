// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {Code} from "../../src/types/Types.sol";
import {PrizeTest} from "../support/PrizeTest.sol";

/// @dev The views with which services avoid reading a network's whole history.
contract ServiceViewsTest is PrizeTest {
    function test_project_is_unfinished_until_its_funds_and_bonds_have_left() public {
        publish(HALF, 1);
        assertEq(holdout.unfinishedProjects(0, 9).length, 1);
        releaseAndCheck(Code.VALID);
        claimAs(winner, 0, FULL_GAIN);
        claimAs(rival, 1, 1);
        pass(CLAIM_TIME);
        win(FULL_GAIN);
        close();
        assertEq(holdout.unfinishedProjects(1, 1).length, 1);
        vm.prank(projectOwner);
        submissions.withdrawEscrow(id);
        assertEq(holdout.unfinishedProjects(1, 1).length, 1);

        drain();
        createGated(prizeParams(HALF));
        assertEq(holdout.unfinishedProjects(1, 1).length, 0);
        assertEq(holdout.unfinishedProjects(1, 9)[0], 2);
        assertEq(holdout.unfinishedProjects(5, 9).length, 0);
    }

    function test_metadata_change_records_its_block() public {
        createGated(prizeParams(HALF));
        assertEq(submissions.metadataChangedAt(id), 0);
        vm.prank(projectOwner);
        submissions.setMetadata(id, BETTER_CID);
        assertEq(submissions.metadataChangedAt(id), vm.getBlockNumber());
    }

    function test_slot_names_its_operator_after_a_key_rotation() public {
        rotate(1, 7);
        assertEq(governance.operatorAt(1), operatorOf(1));
        assertEq(governance.operatorAt(3), address(0));
    }
}
