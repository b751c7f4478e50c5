// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {OperatorStatus} from "../../src/types/Types.sol";
import {FlowTest} from "../support/FlowTest.sol";
import {RecordingHook} from "../support/GovernanceHooks.sol";

/// @dev A verdict signed by 128 operators with the minimum stake, so that overturning it jails them all.
contract LargestRulingTest is FlowTest {
    uint256 private constant TRANSACTION_GAS = 2 ** 24; // the gas limit of a transaction (EIP-7825)

    function test_resolve_with_128_signers_and_a_hook_fits_in_a_quarter_of_the_gas_limit() public {
        deployAll(true);
        for (uint256 i = 0; i < 128; ++i) {
            register(i, MIN_STAKE);
        }
        activateAndSeal();
        createProject(defaultProject());
        decideInTurn(start(0, 0), 0, type(uint128).max, true);
        enter(BETTER_CID);
        bytes32 taskId = start(1, 0);
        decideInTurn(taskId, 0, type(uint128).max, true);
        vm.deal(address(this), DISPUTE_BOND);
        center.dispute{value: DISPUTE_BOND}(taskId);
        RecordingHook hook = new RecordingHook();
        vm.prank(timelock);
        governance.setLogic(hook);

        vm.prank(resolver);
        center.resolve{gas: TRANSACTION_GAS / 4}(taskId, true);
        for (uint256 i = 0; i < 128; ++i) {
            assertTrue(governance.getOperator(operatorOf(i)).status == OperatorStatus.JAILED, "jailed");
        }
        assertEq(hook.calls().length, 0);
    }
}
