// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {AvsLogic} from "../../src/AvsLogic.sol";
import {IAvsLogic} from "../../src/interfaces/IAvsLogic.sol";
import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {FeeShare, Verdict} from "../../src/types/Types.sol";
import {RecordingMarket} from "../support/RecordingMarket.sol";
import {Test} from "../support/Test.sol";

contract AvsLogicTest is Test {
    RecordingMarket private market;
    AvsLogic private avsLogic;

    function setUp() public {
        market = new RecordingMarket();
        avsLogic = new AvsLogic(address(this), IModelSubmission(address(market)));
    }

    function test_callers_other_than_the_attestation_center_are_rejected() public {
        Verdict memory verdict;
        address outsider = makeAddress("outsider");
        bytes memory refusal = abi.encodeWithSelector(IAvsLogic.NotAttestationCenter.selector, outsider);
        vm.startPrank(outsider);

        vm.expectRevert(refusal);
        avsLogic.afterTaskSubmission(verdict);
        vm.expectRevert(refusal);
        avsLogic.afterTaskExpiry(9, 5);
        vm.expectRevert(refusal);
        avsLogic.afterDispute(9, 5, outsider);
        vm.expectRevert(refusal);
        avsLogic.afterResolution(9, 5, true);
        vm.expectRevert(refusal);
        avsLogic.payOperator(outsider, new FeeShare[](1));
    }
}
