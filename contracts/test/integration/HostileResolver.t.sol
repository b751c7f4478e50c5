// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAttestationCenter} from "../../src/interfaces/IAttestationCenter.sol";
import {Roles} from "../../src/libraries/Roles.sol";
import {ProjectParams} from "../../src/types/Types.sol";
import {FlowTest} from "../support/FlowTest.sol";

/// @dev A dishonest resolver, with an accomplice that disputes correct verdicts for it.
contract HostileResolverTest is FlowTest {
    uint32 private constant VERDICTS = 25;
    uint256 private constant STAKED = 3 * uint256(STAKE);
    address private accomplice = makeAddress("accomplice");

    function setUp() public {
        deployAll(true);
        IAttestationCenter.Parameters memory parameters = defaultParameters();
        parameters.overturnedSlashBps = 1_000; // the default of deployments
        vm.prank(timelock);
        center.setParameters(parameters);
        registerAndSeal(3);
        ProjectParams memory params = defaultProject();
        (params.pool, params.budget, params.maxReward) = (1 ether, 10 ether, 0.01 ether);
        params.disputeBlocks = 7_000;
        createProject(params);
        decideInTurn(start(0, 0), 0, ALL, true);
        for (uint32 i = 1; i <= VERDICTS; ++i) {
            enter(cidOf(i));
            decideInTurn(start(i, 0), 0, ALL, true);
        }
        vm.deal(accomplice, VERDICTS * DISPUTE_BOND);
    }

    function test_overturning_all_true_verdicts_yields_one_slash_per_epoch_and_one_reward() public {
        for (uint32 i = 1; i <= VERDICTS; ++i) {
            overturn(i);
        }
        assertEq(governance.creditOf(accomplice), INFORMER_REWARD);
        assertEq(governance.creditOf(treasury), STAKED / 10 + 2 * INFORMER_REWARD); // each signer paid one
        assertEq(creditOf(accomplice), VERDICTS * DISPUTE_BOND); // beyond the cap, the bonds still return
    }

    function test_timelock_can_replace_a_dishonest_resolver() public {
        overturn(1);
        vm.prank(timelock);
        administration.revokeRole(Roles.RESOLVER, resolver);
        vm.prank(accomplice);
        center.dispute{value: DISPUTE_BOND}(taskIdOf(2, 0));
        vm.prank(resolver);
        vm.expectRevert();
        center.resolve(taskIdOf(2, 0), true);

        address honest = makeAddress("honest resolver");
        vm.prank(timelock);
        administration.grantRole(Roles.RESOLVER, honest);
        vm.prank(honest);
        center.resolve(taskIdOf(2, 0), false);
        assertEq(creditOf(accomplice), DISPUTE_BOND); // of the first dispute alone
    }

    function overturn(uint32 index) private {
        vm.prank(accomplice);
        center.dispute{value: DISPUTE_BOND}(taskIdOf(index, 0));
        vm.prank(resolver);
        center.resolve(taskIdOf(index, 0), true);
    }

    function cidOf(uint256 i) private pure returns (string memory) {
        // forge-lint: disable-next-line(unsafe-typecast) A letter from b to z.
        return string.concat("bafkreia", string(abi.encodePacked(bytes1(uint8(97 + i)))));
    }
}
