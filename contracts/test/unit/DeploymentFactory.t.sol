// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {DeploymentFactory} from "../../src/DeploymentFactory.sol";
import {Test} from "../support/Test.sol";

contract DeploymentFactoryTest is Test {
    bytes private constant ONE_BYTE = hex"60015ff3"; // deploys one byte of code
    bytes private constant REVERTING = hex"63deadbeef5f526004601cfd"; // reverts with 0xdeadbeef

    DeploymentFactory private factory = new DeploymentFactory();

    function test_failed_constructor_does_not_shift_later_addresses() public {
        vm.roll(7);
        factory.create(0, ONE_BYTE);
        bytes32 progress = factory.progress();
        vm.roll(9);
        vm.expectRevert(bytes4(0xdeadbeef));
        factory.create(progress, REVERTING);
        factory.create(progress, ONE_BYTE);
        assertEq(vm.computeCreateAddress(address(factory), 2).code.length, 1);
        assertEq(factory.deployedAt(), 7);
    }

    function test_repeated_transaction_creates_nothing() public {
        factory.create(0, ONE_BYTE);
        bytes32 progress = keccak256(abi.encode(0, keccak256(ONE_BYTE)));
        vm.expectRevert(abi.encodeWithSelector(DeploymentFactory.WrongProgress.selector, progress));
        factory.create(0, ONE_BYTE);
    }

    function test_only_the_deployer_can_take_an_address() public {
        address attacker = makeAddress("attacker");
        vm.expectRevert(abi.encodeWithSelector(DeploymentFactory.NotDeployer.selector, attacker));
        vm.prank(attacker);
        factory.create(0, ONE_BYTE);
    }
}
