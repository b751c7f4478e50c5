// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {AvsGovernance} from "../../src/AvsGovernance.sol";
import {IAdministration} from "../../src/interfaces/IAdministration.sol";
import {IAvsGovernance} from "../../src/interfaces/IAvsGovernance.sol";
import {ISignatureVerifier} from "../../src/interfaces/ISignatureVerifier.sol";
import {Tokens} from "../../src/libraries/Tokens.sol";
import {Operator, OperatorStatus, Registration} from "../../src/types/Types.sol";
import {GovernanceTest} from "../support/GovernanceTest.sol";

/// @dev Construction, admission and registration. The signatures in a registration are in AvsGovernanceSignatures.
contract AvsGovernanceRegistrationTest is GovernanceTest {
    // ---- construction

    function test_constructor_stores_the_settings() public {
        AvsGovernance target = deployWith(IAvsGovernance.Limits(1, 2, 16_000, 4), address(5), false);
        assertEq(address(target.administration()), address(administration));
        assertEq(address(target.attestationCenter()), address(center));
        assertEq(target.stakeToken(), address(5));
        assertEq(target.minStake(), 1);
        assertEq(target.epochBlocks(), 2);
        assertEq(target.unbondingBlocks(), 16_000);
        assertEq(target.activationDelay(), 4);
        assertFalse(target.isRegistrationOpen(), "closed");
        assertTrue(governance.isRegistrationOpen(), "open");
    }

    function test_constructor_rejects_a_zero_minimum_stake() public {
        vm.expectRevert(abi.encodeWithSelector(IAvsGovernance.StakeTooSmall.selector, 0, 1));
        this.deployWith(IAvsGovernance.Limits(0, EPOCH_BLOCKS, UNBONDING_BLOCKS, 0), address(0), true);
    }

    function test_constructor_rejects_unbonding_shorter_than_two_task_lifetimes() public {
        vm.expectRevert(abi.encodeWithSelector(IAvsGovernance.UnbondingTooShort.selector, 15_999, 16_000));
        this.deployWith(IAvsGovernance.Limits(1, EPOCH_BLOCKS, 15_999, 0), address(0), true);
    }

    // ---- registerOperator

    function test_registerOperator_makes_the_operator_active() public {
        Registration memory registration = registrationOf(governance, 0, STAKE);
        uint40 activeFrom = activationBlock();
        vm.deal(ownerAt(0), STAKE);
        vm.prank(ownerAt(0));
        vm.expectEmit(address(governance));
        emit IAvsGovernance.OperatorRegistered(
            operatorOf(0), ownerAt(0), 0, registration.blsKey, STAKE, receiverOf(0), activeFrom
        );
        uint8 slot = governance.registerOperator{value: STAKE}(registration);

        assertEq(slot, 0);
        Operator memory expected = Operator({
            status: OperatorStatus.ACTIVE,
            slot: 0,
            stake: STAKE,
            owner: ownerAt(0),
            rewardsReceiver: receiverOf(0),
            signingKey: operatorOf(0),
            activeFrom: activeFrom,
            lastVersion: 0,
            firstSettlement: 0
        });
        assertEq(abi.encode(recordOf(0)), abi.encode(expected));
        assertEq(governance.operatorOf(operatorOf(0)), operatorOf(0));
        assertEq(governance.rewardsReceiverOf(operatorOf(0)), receiverOf(0));
        assertEq(address(governance).balance, STAKE);
    }

    function test_getOperator_returns_zeros_for_an_unknown_operator() public {
        register(0, STAKE); // its slot is 0, as in an empty record
        Operator memory nothing;
        assertEq(abi.encode(recordOf(1)), abi.encode(nothing));
        assertEq(governance.rewardsReceiverOf(operatorOf(1)), address(0));
        assertEq(governance.operatorOf(operatorOf(1)), operatorOf(1));
    }

    // ---- refusals

    function test_registerOperator_rejects_the_zero_address() public {
        bytes memory reason = abi.encodeWithSelector(IAvsGovernance.ZeroAddress.selector);
        Registration memory registration = registrationOf(governance, 0, STAKE);
        registration.rewardsReceiver = address(0);
        expectRegisterRefused(registration, reason);

        registration = registrationOf(governance, 0, STAKE);
        registration.signingKey = address(0);
        expectRegisterRefused(registration, reason);
    }

    function test_registerOperator_accepts_the_minimum_stake_but_no_less() public {
        Registration memory registration = registrationOf(governance, 0, MIN_STAKE - 1);
        expectRegisterRefused(
            registration, abi.encodeWithSelector(IAvsGovernance.StakeTooSmall.selector, MIN_STAKE - 1, MIN_STAKE)
        );
        register(0, MIN_STAKE);
        assertEq(recordOf(0).stake, MIN_STAKE);
    }

    function test_registerOperator_reverts_if_the_value_differs_from_the_stake() public {
        Registration memory registration = registrationOf(governance, 0, STAKE);
        expectRegisterRefused(
            ownerAt(0), registration, STAKE - 1, abi.encodeWithSelector(Tokens.WrongValue.selector, STAKE - 1, STAKE)
        );
        expectRegisterRefused(
            ownerAt(0), registration, STAKE + 1, abi.encodeWithSelector(Tokens.WrongValue.selector, STAKE + 1, STAKE)
        );
    }

    function test_registerOperator_rejects_a_duplicate_address() public {
        register(0, STAKE);
        expectRegisterRefused(addressOf0KeyOf1(), alreadyRegistered(0));
    }

    function test_registerOperator_rejects_a_duplicate_key() public {
        register(0, STAKE);
        Registration memory registration = addressOf1KeyOf0();
        expectRegisterRefused(registration, keyTaken(registration));
    }

    function test_key_and_address_cannot_be_reused_after_exit() public {
        register(0, STAKE);
        leaveAndComplete(0);
        Registration memory registration = addressOf1KeyOf0();
        expectRegisterRefused(registration, keyTaken(registration));
        expectRegisterRefused(addressOf0KeyOf1(), alreadyRegistered(0));
        register(1, STAKE); // both are still free for their own operator
    }

    function test_failed_registration_leaves_the_key_available() public {
        Registration memory registration = registrationOf(governance, 0, STAKE);
        bytes memory reason = abi.encodeWithSelector(Tokens.WrongValue.selector, 1, STAKE);
        expectRegisterRefused(ownerAt(0), registration, 1, reason);
        register(0, STAKE);
    }

    function test_registerOperator_rejects_a_malformed_key() public {
        Registration memory registration = registrationOf(governance, 0, STAKE);
        registration.blsKey = new bytes(96);
        bytes memory reason = abi.encodeWithSelector(ISignatureVerifier.BadPointLength.selector, 96, 128);
        expectRegisterRefused(registration, reason);
    }

    // ---- slots

    function test_slot_of_a_leaving_operator_is_reused_only_after_exit() public {
        registerMany(2);
        deregister(0);
        register(2, STAKE);
        assertEq(recordOf(2).slot, 2);
        complete(0);
        register(3, STAKE);
        assertEq(recordOf(3).slot, 0);
        assertEq(recordOf(0).stake, 0); // the slot's stake belongs to another operator
        assertEq(recordOf(0).signingKey, address(0));
        assertEq(recordOf(3).stake, STAKE);
    }

    function test_third_party_can_release_a_slot_when_all_128_are_taken() public {
        for (uint256 i = 0; i < 128; ++i) {
            register(i, MIN_STAKE);
        }
        activateAndSeal();
        assertEq(governance.sealedSet(1).occupied, type(uint128).max);
        assertEq(governance.sealedSet(1).count, 128);
        deregister(77);
        Registration memory registration = registrationOf(governance, 128, STAKE);
        bytes memory reason = abi.encodeWithSelector(IAvsGovernance.NoFreeSlot.selector);
        expectRegisterRefused(registration, reason); // it left, but its key is still in a set

        governance.sealOperatorSet();
        skip(UNBONDING_BLOCKS);
        expectRegisterRefused(registration, reason);
        vm.prank(makeAddress("outsider"));
        governance.releaseSlot(operatorOf(77));
        assertEq(governance.creditOf(ownerAt(77)), MIN_STAKE);
        register(128, STAKE);
        assertEq(recordOf(128).slot, 77);
        assertEq(withdrawAs(ownerAt(77), destination()), MIN_STAKE);
        assertEq(destination().balance, MIN_STAKE);
        checkBalance();
    }

    // ---- admission

    function test_registerOperator_reverts_without_admission() public {
        close();
        bytes memory reason = abi.encodeWithSelector(IAvsGovernance.NotAdmitted.selector, ownerAt(0));
        admit(operatorOf(0)); // admitting the signing address does not admit its owner
        admit(ownerAt(1)); // another owner
        expectRegisterRefused(registrationOf(governance, 0, STAKE), reason);
    }

    function test_registerOperator_consumes_the_admission() public {
        close();
        admit(ownerAt(0));
        assertTrue(governance.isAdmitted(ownerAt(0)), "admitted");
        register(0, STAKE);
        assertFalse(governance.isAdmitted(ownerAt(0)), "used up");
        bytes memory reason = abi.encodeWithSelector(IAvsGovernance.NotAdmitted.selector, ownerAt(0));
        expectRegisterRefused(ownerAt(0), registrationFor(ownerAt(0), 1), STAKE, reason);

        admit(ownerAt(0));
        vm.deal(ownerAt(0), STAKE);
        Registration memory second = registrationFor(ownerAt(0), 1);
        vm.prank(ownerAt(0));
        governance.registerOperator{value: STAKE}(second);
        assertEq(recordOf(1).owner, ownerAt(0));
    }

    function test_open_registration_does_not_consume_the_admission() public {
        admit(ownerAt(0));
        register(0, STAKE);
        assertTrue(governance.isAdmitted(ownerAt(0)), "an open registration needs none");
        register(1, STAKE);
        assertFalse(governance.isAdmitted(ownerAt(1)), "not admitted");
    }

    function test_admit_emits_an_event() public {
        vm.prank(timelock);
        vm.expectEmit(address(governance));
        emit IAvsGovernance.OperatorAdmitted(ownerAt(0));
        governance.admit(ownerAt(0));
        assertTrue(governance.isAdmitted(ownerAt(0)), "admitted");
    }

    function test_expelled_account_cannot_register() public {
        close();
        admit(ownerAt(0));
        admit(ownerAt(1));
        vm.prank(timelock);
        vm.expectEmit(address(governance));
        emit IAvsGovernance.OperatorExpelled(ownerAt(0));
        governance.expel(ownerAt(0));
        assertFalse(governance.isAdmitted(ownerAt(0)), "expelled");
        assertTrue(governance.isAdmitted(ownerAt(1)), "still admitted");
        bytes memory reason = abi.encodeWithSelector(IAvsGovernance.NotAdmitted.selector, ownerAt(0));
        expectRegisterRefused(registrationOf(governance, 0, STAKE), reason);
    }

    function test_expel_does_not_remove_a_registered_operator() public {
        register(0, STAKE);
        vm.prank(timelock);
        governance.expel(ownerAt(0));
        checkStatus(0, OperatorStatus.ACTIVE);
    }

    function test_setRegistrationOpen_changes_the_flag_and_emits() public {
        close();
        assertFalse(governance.isRegistrationOpen(), "closed");
        vm.prank(timelock);
        vm.expectEmit(address(governance));
        emit IAvsGovernance.RegistrationOpened(true);
        governance.setRegistrationOpen(true);
        assertTrue(governance.isRegistrationOpen(), "open");
        register(0, STAKE);
    }

    function test_admission_functions_reject_other_roles() public {
        expectMissingRole(guardian, "ADMISSION_ROLE");
        vm.prank(guardian);
        governance.admit(ownerAt(0));
        expectMissingRole(address(this), "ADMISSION_ROLE");
        governance.expel(ownerAt(0));
        expectMissingRole(address(this), "ADMISSION_ROLE");
        governance.setRegistrationOpen(false);
    }

    // ---- pause

    function test_registerOperator_reverts_while_paused() public {
        pause();
        Registration memory registration = registrationOf(governance, 0, STAKE);
        uint64 until = administration.pausedUntil();
        expectRegisterRefused(registration, abi.encodeWithSelector(IAdministration.PausedUntil.selector, until));
        vm.warp(until);
        register(0, STAKE);
    }

    function test_all_other_calls_work_while_paused() public {
        registerMany(3);
        activate();
        pause();
        governance.sealOperatorSet();
        topUp(0, 1 ether);
        rotate(0, 9);
        jail(0);
        unjail(0);
        slash(1, 100, CASE);
        payFromPot(treasury, 0.32 ether);
        withdrawAs(treasury, destination());
        deregister(1);
        eject(2);
        governance.sealOperatorSet();
        skip(UNBONDING_BLOCKS);
        complete(1);
        governance.releaseSlot(operatorOf(2));
        admit(ownerAt(5));
        assertTrue(administration.isPaused(), "all of this during the pause");
    }

    // ---- makers

    function deployWith(IAvsGovernance.Limits memory limits, address stakeToken, bool isOpen)
        public
        returns (AvsGovernance)
    {
        return new AvsGovernance(administration, center, stakeToken, limits, isOpen, founders);
    }

    function close() private {
        vm.prank(timelock);
        vm.expectEmit(address(governance));
        emit IAvsGovernance.RegistrationOpened(false);
        governance.setRegistrationOpen(false);
    }

    /// @dev Build a correctly signed registration with operator 0's signing address and operator 1's BLS key.
    function addressOf0KeyOf1() private view returns (Registration memory) {
        return mixed(0, 1);
    }

    function addressOf1KeyOf0() private view returns (Registration memory) {
        return mixed(1, 0);
    }

    function mixed(uint256 signer, uint256 key) private view returns (Registration memory registration) {
        registration = registrationOf(governance, key, STAKE);
        registration.signingKey = operatorOf(signer);
        registration.possession = possessionOf(governance, blsSecret(key), operatorOf(signer));
        registration.consent = consentBy(signingSecret(signer), governance, ownerAt(signer), blsSecret(key));
    }

    function alreadyRegistered(uint256 index) private pure returns (bytes memory) {
        return abi.encodeWithSelector(IAvsGovernance.OperatorAlreadyRegistered.selector, operatorOf(index));
    }

    function keyTaken(Registration memory registration) private pure returns (bytes memory) {
        return abi.encodeWithSelector(IAvsGovernance.KeyAlreadyRegistered.selector, keccak256(registration.blsKey));
    }
}
