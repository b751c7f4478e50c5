// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAvsGovernance} from "../../src/interfaces/IAvsGovernance.sol";
import {IAvsGovernanceLogic} from "../../src/interfaces/IAvsGovernanceLogic.sol";
import {OperatorStatus, Registration} from "../../src/types/Types.sol";
import {
    BurningHook,
    ClosedHook,
    FloodingHook,
    RecordingHook,
    ReenteringHook,
    RevertingHook
} from "../support/GovernanceHooks.sol";
import {GovernanceTest} from "../support/GovernanceTest.sol";

/// @dev The optional hook, which can reject a registration but block nothing else.
contract AvsGovernanceHookTest is GovernanceTest {
    uint256 private constant OFFERED = 2_000_000; // the gas of each call when the hook burns all that it gets

    // ---- setLogic

    function test_setLogic_changes_the_hook_and_emits() public {
        RecordingHook hook = new RecordingHook();
        assertEq(address(governance.logic()), address(0));
        vm.prank(timelock);
        vm.expectEmit(address(governance));
        emit IAvsGovernance.LogicChanged(address(hook));
        governance.setLogic(hook);
        assertEq(address(governance.logic()), address(hook));
    }

    function test_setLogic_reverts_for_unauthorized_callers() public {
        RecordingHook hook = new RecordingHook();
        expectMissingRole(guardian, "PARAMETERS_ROLE");
        vm.prank(guardian);
        governance.setLogic(hook);
    }

    function test_setLogic_to_zero_disables_hook_calls() public {
        RecordingHook hook = new RecordingHook();
        setHook(hook);
        setHook(IAvsGovernanceLogic(address(0)));
        registerAndSeal(1);
        deregister(0);
        assertEq(hook.calls().length, 0);
    }

    // ---- notifications

    function test_hook_is_called_before_and_after_registration() public {
        RecordingHook hook = new RecordingHook();
        setHook(hook);
        register(0, STAKE);
        assertEq(hook.calls().length, 2);
        bytes memory before = abi.encodeCall(hook.beforeOperatorRegistered, (operatorOf(0), ownerAt(0), STAKE));
        bytes memory afterwards = abi.encodeCall(hook.afterOperatorRegistered, (operatorOf(0), ownerAt(0), STAKE));
        checkCall(hook, 0, before, OperatorStatus.NONE);
        checkCall(hook, 1, afterwards, OperatorStatus.ACTIVE);
    }

    function test_hook_is_called_on_deregistration_and_ejection() public {
        registerMany(2);
        RecordingHook hook = new RecordingHook();
        setHook(hook);
        deregister(0);
        eject(1);
        assertEq(hook.calls().length, 2);
        checkCall(hook, 0, abi.encodeCall(hook.afterOperatorLeft, (operatorOf(0))), OperatorStatus.EXITING);
        checkCall(hook, 1, abi.encodeCall(hook.afterOperatorLeft, (operatorOf(1))), OperatorStatus.EJECTED);
    }

    function test_hook_receives_the_version_of_a_sealed_set() public {
        registerAndSeal(1);
        RecordingHook hook = new RecordingHook();
        setHook(hook);
        sealLater();
        assertEq(hook.calls().length, 1);
        checkCall(hook, 0, abi.encodeCall(hook.afterSetSealed, (2)), OperatorStatus.NONE);
        assertEq(hook.calls()[0].latestVersion, 2);
    }

    function test_hook_is_not_called_for_other_functions() public {
        register(0, STAKE);
        RecordingHook hook = new RecordingHook();
        setHook(hook);
        topUp(0, 1 ether);
        slash(0, 100, "another case");
        jail(0);
        assertEq(hook.calls().length, 0);
    }

    function test_working_hook_reports_no_failure() public {
        setHook(new RecordingHook());
        vm.recordLogs();
        deregisterNew(0);
        assertEq(vm.getRecordedLogs().length, 2); // OperatorRegistered, OperatorDeregistered
    }

    // ---- limits of the hook

    function test_hook_can_reject_a_registration() public {
        setHook(new ClosedHook());
        Registration memory registration = registrationOf(governance, 0, STAKE);
        bytes memory reason = abi.encodeWithSelector(ClosedHook.Unwelcome.selector, operatorOf(0), ownerAt(0), STAKE);
        expectRegisterRefused(registration, reason);
        checkStatus(0, OperatorStatus.NONE);

        setHook(IAvsGovernanceLogic(address(0)));
        register(0, STAKE); // key and address are still free
    }

    function test_reverting_hook_blocks_nothing_else() public {
        checkStopsNothing(new RevertingHook());
    }

    function test_gas_burning_hook_blocks_nothing_else() public {
        checkStopsNothing(new BurningHook());
    }

    function test_hook_with_large_revert_data_blocks_nothing_else() public {
        checkStopsNothing(new FloodingHook(true));
    }

    function test_hook_with_large_return_data_blocks_nothing() public {
        setHook(new FloodingHook(false));
        vm.recordLogs();
        deregisterNew(0);
        assertEq(vm.getRecordedLogs().length, 2); // return data of any length counts as success
        checkStatus(0, OperatorStatus.EXITING);
    }

    function test_hook_without_code_blocks_only_registration() public {
        register(0, STAKE);
        setHook(IAvsGovernanceLogic(makeAddress("no code")));
        Registration memory registration = registrationOf(governance, 1, STAKE);
        expectRegisterRefused(registration, "");
        deregister(0);
        checkStatus(0, OperatorStatus.EXITING);
    }

    function test_gas_burning_hook_adds_little_to_the_gas_needed_to_leave() public {
        register(0, STAKE);
        setHook(new BurningHook());
        vm.prank(ownerAt(0));
        governance.deregisterOperator{gas: 300_000}(operatorOf(0));
        checkStatus(0, OperatorStatus.EXITING);
    }

    function test_large_hook_return_data_is_not_copied() public {
        registerMany(2);
        uint256 cheap = gasOfDeparture(0);
        setHook(new FloodingHook(false));
        uint256 dear = gasOfDeparture(1);
        // The hook pays about 95,000 gas for the memory of its return data. Copying it would cost the caller as much.
        assertLe(dear, cheap + 120_000);
    }

    function test_each_hook_call_gets_most_of_the_offered_gas() public {
        RecordingHook hook = new RecordingHook();
        setHook(hook);
        enter(0);
        activate();
        governance.sealOperatorSet{gas: OFFERED}();
        quit(0);
        assertEq(hook.calls().length, 4);
        for (uint256 i = 0; i < 4; ++i) {
            assertLe(OFFERED / 2, hook.calls()[i].gas);
        }
    }

    // ---- reentrancy

    function test_reentrant_hook_call_is_rejected() public {
        registerMany(3);
        bytes[3] memory calls = [
            abi.encodeCall(governance.sealOperatorSet, ()),
            abi.encodeCall(governance.increaseStake, (operatorOf(0), 0)),
            abi.encodeCall(governance.releaseSlot, (operatorOf(0)))
        ];
        for (uint256 i = 0; i < calls.length; ++i) {
            ReenteringHook hook = new ReenteringHook(calls[i]);
            setHook(hook);
            deregister(i);
            checkRefused(hook);
        }
    }

    function test_reentry_is_rejected_from_every_hook_call() public {
        bytes memory data = abi.encodeCall(governance.increaseStake, (operatorOf(0), 0));
        register(0, STAKE);
        ReenteringHook hook = new ReenteringHook(data);
        setHook(hook);
        register(1, STAKE);
        checkRefused(hook);

        setHook(hook = new ReenteringHook(data));
        activateAndSeal();
        checkRefused(hook);

        setHook(hook = new ReenteringHook(data));
        eject(1);
        checkRefused(hook);
    }

    // ---- steps

    function setHook(IAvsGovernanceLogic hook) private {
        vm.prank(timelock);
        governance.setLogic(hook);
    }

    function enter(uint256 index) private {
        Registration memory registration = registrationOf(governance, index, STAKE);
        vm.deal(ownerAt(index), STAKE);
        vm.prank(ownerAt(index));
        governance.registerOperator{value: STAKE, gas: OFFERED}(registration);
        ++operatorCount;
    }

    function quit(uint256 index) private {
        vm.prank(ownerAt(index));
        governance.deregisterOperator{gas: OFFERED}(operatorOf(index));
    }

    function deregisterNew(uint256 index) private {
        register(index, STAKE);
        deregister(index);
    }

    function gasOfDeparture(uint256 index) private returns (uint256) {
        vm.prank(ownerAt(index));
        governance.deregisterOperator(operatorOf(index));
        return vm.lastCallGas().gasTotalUsed;
    }

    /// @dev Registration, exit, ejection, slash and seal all work, and each failure is reported.
    function checkStopsNothing(IAvsGovernanceLogic hook) private {
        setHook(hook);
        expectFailure(IAvsGovernanceLogic.afterOperatorRegistered.selector);
        enter(0);
        for (uint256 i = 1; i < 4; ++i) {
            enter(i);
        }
        activate();
        expectFailure(IAvsGovernanceLogic.afterSetSealed.selector);
        governance.sealOperatorSet{gas: OFFERED}();

        expectFailure(IAvsGovernanceLogic.afterOperatorLeft.selector);
        quit(0);
        checkStatus(0, OperatorStatus.EXITING);
        vm.prank(timelock);
        expectFailure(IAvsGovernanceLogic.afterOperatorLeft.selector);
        governance.eject{gas: OFFERED}(operatorOf(1));
        checkStatus(1, OperatorStatus.EJECTED);
        vm.prank(address(center));
        assertEq(governance.slash(operatorOf(2), 100, CASE, true), 0.32 ether);
        checkStatus(2, OperatorStatus.JAILED);

        governance.sealOperatorSet{gas: OFFERED}();
        assertEq(governance.sealedSet(2).occupied, 8);
        skip(UNBONDING_BLOCKS);
        complete(0);
        assertEq(destination().balance, STAKE);
        checkBalance();
    }

    function expectFailure(bytes4 selector) private {
        vm.expectEmit(address(governance));
        emit IAvsGovernance.LogicFailed(selector);
    }

    function checkCall(RecordingHook hook, uint256 index, bytes memory data, OperatorStatus status) private view {
        RecordingHook.Call memory call_ = hook.calls()[index];
        assertEq(call_.data, data);
        assertEq(uint256(call_.status), uint256(status));
    }

    function checkRefused(ReenteringHook hook) private view {
        assertFalse(hook.hasSucceeded(), "refused");
        assertEq(hook.answer(), abi.encodeWithSignature("ReentrancyGuardReentrantCall()"));
    }
}
