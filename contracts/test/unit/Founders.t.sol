// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAvsGovernance} from "../../src/interfaces/IAvsGovernance.sol";
import {GovernanceTest} from "../support/GovernanceTest.sol";
import {RecordingMarket} from "../support/RecordingMarket.sol";

/// @dev A network with closed registration, whose founders are the owners of operators 0 to 3.
contract FoundersTest is GovernanceTest {
    function setUp() public override {
        founders = [ownerAt(0), ownerAt(1), ownerAt(2), ownerAt(3)];
        deployGround();
        market = new RecordingMarket();
        wire(address(market), address(0), false);
    }

    function test_each_founder_is_sealed_at_once() public {
        for (uint256 i = 0; i < 3; ++i) {
            register(i, STAKE);
            assertEq(governance.sealedSet(governance.sealOperatorSet()).totalStake, (i + 1) * STAKE);
            expectSealRefused(vm.getBlockNumber() + EPOCH_BLOCKS);
        }
    }

    function test_others_need_an_admission_and_wait() public {
        expectRegisterRefused(
            registrationOf(governance, 4, STAKE),
            abi.encodeWithSelector(IAvsGovernance.NotAdmitted.selector, ownerAt(4))
        );
        admit(ownerAt(4));
        register(4, STAKE);
        assertEq(recordOf(4).activeFrom, activationBlock());
    }

    /// @dev Attack: a founder holds back its admission, to take over the quorum without notice once prizes are at stake.
    function test_founder_waits_after_the_first_settlement() public {
        registerMany(3);
        governance.sealOperatorSet();
        decide(openAndStart(1), 0, 7, true);
        register(3, STAKE);
        assertEq(recordOf(3).activeFrom, activationBlock());
    }

    function test_founders_second_operator_waits() public {
        register(0, STAKE);
        admit(ownerAt(0));
        vm.deal(ownerAt(0), STAKE);
        vm.startPrank(ownerAt(0));
        governance.registerOperator{value: STAKE}(registrationFor(ownerAt(0), 5));
        assertEq(recordOf(5).activeFrom, activationBlock());
    }

    function test_expelled_founder_waits_when_admitted_again() public {
        vm.prank(timelock);
        governance.expel(ownerAt(0));
        admit(ownerAt(0));
        register(0, STAKE);
        assertEq(recordOf(0).activeFrom, activationBlock());
    }
}
