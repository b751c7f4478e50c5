// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAdministration} from "../../src/interfaces/IAdministration.sol";
import {IDepositStop} from "../../src/interfaces/IDepositStop.sol";
import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Roles} from "../../src/libraries/Roles.sol";
import {Code, ProjectParams, Registration} from "../../src/types/Types.sol";
import {PrizeTest} from "../support/PrizeTest.sol";

/// @dev The deposit stop and the prize cap. The market is deployed with a cap of PRIZE on ETH.
contract DepositLimitsTest is PrizeTest {
    function setUp() public override {
        initialTokens.push(IModelSubmission.InitialToken(COIN, 1, PRIZE));
        super.setUp();
    }

    // ---- the deposit stop

    function test_stop_rejects_projects_top_ups_and_commits_until_it_is_lifted() public {
        ProjectParams memory params = prizeParams(0);
        id = submissions.createProject{value: PRIZE + params.budget}(params);
        certifyHead(Code.VALID, 0);
        setStopped(true);
        pass(30 days);

        expectStopped();
        submissions.createProject{value: PRIZE + params.budget}(params);
        expectStopped();
        submissions.createGatedProject{value: PRIZE + params.budget}(params, address(holdout));
        expectStopped();
        submissions.topUp{value: 1}(id, 0, 1);
        expectStopped();
        submissions.commit{value: CLAIM_BOND}(id, "model");

        setStopped(false);
        assertEq(submissions.commit{value: CLAIM_BOND}(id, "model"), 1);
    }

    function test_stop_rejects_new_stake_and_lets_operators_leave() public {
        Registration memory registration = registrationOf(governance, 3, STAKE);
        setStopped(true);
        expectStopped();
        governance.registerOperator{value: STAKE}(registration);
        expectStopped();
        governance.increaseStake{value: 1}(operatorOf(0), 1);

        deregister(0);
        governance.sealOperatorSet();
        passBlocks(UNBONDING_BLOCKS);
        governance.releaseSlot(operatorOf(0));
        assertEq(governance.withdrawFor(ownerOf(operatorOf(0))), STAKE);
    }

    function test_competition_pays_its_winner_during_a_stop() public {
        publish(HALF, 1);
        setStopped(true);
        expectStopped();
        submissions.topUp{value: 1}(id, 1, 0);

        releaseAndCheck(Code.UNAVAILABLE);
        submissions.topUp{value: TASK_FEE}(id, 0, TASK_FEE);
        releaseAndCheck(Code.VALID);
        claimAs(winner, 0, FULL_GAIN);
        claimAs(rival, 1, FALSE_GAIN);
        pass(CLAIM_TIME);
        enterModel(1);
        overturn(certifyHead(Code.VALID, FALSE_GAIN));
        holdout.settle(id);
        win(FULL_GAIN);
        drain();
        submissions.withdrawFor(winner, COIN);
        assertEq(winner.balance, FUNDS + PRIZE);
    }

    function test_only_the_guardian_stops_or_resumes() public {
        expectMissing(Roles.GUARDIAN);
        submissions.setDepositsStopped(true);
        expectMissing(Roles.GUARDIAN);
        governance.setDepositsStopped(false);
    }

    // ---- the prize cap

    function test_pool_cannot_start_or_grow_above_the_cap() public {
        ProjectParams memory params = prizeParams(0);
        ++params.pool;
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.PoolAboveCap.selector, PRIZE));
        submissions.createProject{value: params.pool + params.budget}(params);

        publish(HALF, 0);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.PoolAboveCap.selector, PRIZE));
        submissions.topUp{value: 1}(id, 1, 0);
        setCap(0);
        submissions.topUp{value: 1}(id, 1, 0);
        assertEq(project().poolFree, PRIZE + 1);
    }

    function test_lower_cap_spares_running_competitions_and_other_tokens() public {
        goToTurn(HALF, FULL_GAIN, 0);
        setCap(1);
        submissions.topUp{value: 1}(id, 0, 1);
        win(FULL_GAIN);
        assertEq(submissions.creditOf(winner, COIN), PRIZE);

        token = address(dollar);
        createGated(prizeParams(HALF));
        assertEq(project().poolFree, PRIZE);
    }

    function test_cap_needs_the_parameters_role() public {
        expectMissing(Roles.PARAMETERS);
        submissions.setPrizeCap(COIN, 0);
    }

    function setStopped(bool isStopped) private {
        IDepositStop[2] memory targets = [IDepositStop(submissions), governance];
        for (uint256 i = 0; i < targets.length; ++i) {
            vm.expectEmit();
            emit IDepositStop.DepositsStoppedChanged(isStopped);
            vm.prank(guardian);
            targets[i].setDepositsStopped(isStopped);
            assertTrue(targets[i].areDepositsStopped() == isStopped, "the getter follows");
        }
    }

    function setCap(uint96 cap) private {
        vm.expectEmit();
        emit IModelSubmission.PrizeCapChanged(COIN, cap);
        vm.prank(timelock);
        submissions.setPrizeCap(COIN, cap);
        assertEq(submissions.prizeCapOf(COIN), cap);
    }

    function expectStopped() private {
        vm.expectRevert(IDepositStop.DepositsStopped.selector);
    }

    function expectMissing(bytes32 role) private {
        vm.expectRevert(abi.encodeWithSelector(IAdministration.MissingRole.selector, address(this), role));
    }
}
