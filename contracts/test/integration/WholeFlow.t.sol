// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Digests} from "../../src/libraries/Digests.sol";
import {OperatorStatus, Outcome, ProjectStatus, Registration, TaskStatus, Terms} from "../../src/types/Types.sol";
import {FlowTest} from "../support/FlowTest.sol";

/// @dev One project from its creation to the last payment, with individually admitted operators and real signatures.
contract WholeFlowTest is FlowTest {
    address private disputer = makeAddress("disputer");

    function setUp() public {
        deployAll(false);
        for (uint256 i = 0; i < 3; ++i) {
            join(i);
        }
        activateAndSeal();
    }

    // ---- money

    function test_no_funds_are_left_after_the_last_withdrawal() public {
        openProject();
        enter(BETTER_CID);
        bytes32 taskId = start(1, 0);
        uint256 liar = performerIndex(taskId, 0);
        decideInTurn(taskId, 0, ALL ^ bitOf(liar), false); // an evaluation that both others found wrong
        decideInTurn(taskId, 1, ALL, true);
        assertTrue(submissions.getSubmission(1, 1).outcome == Outcome.IMPROVED, "improved");
        assertEq(creditOf(contributor), BOND); // the reward is withheld
        vm.roll(vm.getBlockNumber() + DISPUTE_BLOCKS);
        submissions.release(1, 1);

        closeAndEmpty();
        claimAll();
        withdrawAll();
        assertEq(contributor.balance, 100 ether + REWARD);
        assertEq(projectOwner.balance, 100 ether - REWARD - 2 * FEE);
        assertEq(address(submissions).balance, 0);
        assertEq(submissions.escrowOf(COIN), 0);

        exitAll();
        uint256 operators = 0;
        for (uint256 i = 0; i < 3; ++i) {
            assertEq(takeStake(ownerOf(operatorOf(i))), STAKE);
            operators += receiverOf(i).balance;
        }
        assertEq(operators, 2 * FEE);
        assertEq(address(governance).balance, 0);
        assertEq(governance.pot(), 0);
    }

    function test_input_of_each_task_matches_the_published_events() public {
        createProject(defaultProject());
        bytes32 terms = Digests.termsHash(Terms(REPORT_CID, REPORT_CID, REPORT_CID, 32, 10_000, 2));
        checkInput(0, terms, terms, terms, 0); // the terms hash identifies the baseline
        decideInTurn(start(0, 0), 0, ALL, true);
        enter(BETTER_CID);
        checkInput(1, terms, terms, Digests.cidHash(BETTER_CID), 0);
        decideInTurn(start(1, 0), 0, ALL, true);
        enter(BEST_CID);
        checkInput(2, terms, Digests.cidHash(BETTER_CID), Digests.cidHash(BEST_CID), 1);
    }

    /// @dev Attack: an owner who is also an operator leaves other operators' signatures out of a certificate.
    function test_absent_signers_share_goes_to_the_treasury_not_the_owner() public {
        createProject(defaultProject());
        decideInTurn(start(0, 0), 0, 3, true); // the aggregator's part is scaled too
        uint256 unearned = FEE / 4 / 3 + FEE / 2 / 3;
        assertEq(submissions.getProject(1).budgetFree, BUDGET - FEE);
        assertEq(creditOf(treasury), unearned);
        withdraw(treasury);
        for (uint256 i = 0; i < 3; ++i) {
            center.claim(operatorOf(i), 1); // operator 2 may be the performer
        }
        closeAndEmpty();
        withdraw(projectOwner);
        for (uint256 i = 0; i < 3; ++i) {
            if (creditOf(receiverOf(i)) != 0) withdraw(receiverOf(i));
        }
        assertEq(address(submissions).balance, 0);
    }

    // ---- disputes

    function test_overturned_verdict_corrects_reward_champion_and_stakes() public {
        bytes32 taskId = improveAndDispute();
        vm.prank(resolver);
        center.resolve(taskId, true);
        assertEq(submissions.getProject(1).championIndex, 0);
        assertEq(submissions.getProject(1).poolFree, POOL);
        assertEq(creditOf(contributor), BOND);
        assertEq(creditOf(disputer), DISPUTE_BOND);
        uint96 lost = STAKE / 5 + INFORMER_REWARD;
        for (uint256 i = 0; i < 3; ++i) {
            assertEq(governance.getOperator(operatorOf(i)).stake, STAKE - lost);
        }
        assertEq(governance.creditOf(disputer), INFORMER_REWARD);
        assertEq(governance.creditOf(treasury), 3 * lost - INFORMER_REWARD);
        vm.prank(resolver);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotDisputed.selector, 1, 1));
        center.resolve(taskId, true); // a second ruling reverts
    }

    // ---- time

    function test_task_opens_once_there_are_enough_operators() public {
        vm.prank(timelock);
        governance.eject(operatorOf(2));
        governance.sealOperatorSet();
        createProject(defaultProject());
        bytes32 taskId = taskIdOf(0, 0);
        assertTrue(taskOf(taskId).status == TaskStatus.NONE, "not opened");

        join(3);
        sealLater();
        submissions.advance(1, 1);
        assertEq(taskOf(taskId).setVersion, 3);
    }

    function test_bond_is_refunded_if_a_pause_lasts_until_the_deadline() public {
        openProject();
        enter(BETTER_CID);
        bytes32 taskId = start(1, 0);
        pause();
        vm.roll(deadlineOf(taskId));
        center.expireTask(taskId);
        vm.roll(vm.getBlockNumber() + OPEN_TIMEOUT + 1);
        assertEq(submissions.advance(1, 1), 0); // during the pause, no task opens and no timeout runs
        vm.warp(administration.pausedUntil());
        submissions.advance(1, 1);
        decideInTurn(start(1, 1), 0, ALL, true);
        assertTrue(submissions.getSubmission(1, 1).outcome == Outcome.IMPROVED, "improved");
        assertEq(creditOf(contributor), BOND);
    }

    // ---- steps

    function join(uint256 index) private {
        Registration memory registration = registrationOf(governance, index, STAKE);
        vm.prank(timelock);
        governance.admit(ownerOf(registration.signingKey));
        registerFor(governance, registration);
    }

    function openProject() private {
        createProject(defaultProject());
        decideInTurn(start(0, 0), 0, ALL, true);
        assertTrue(submissions.getProject(1).status == ProjectStatus.OPEN, "open");
    }

    function improveAndDispute() private returns (bytes32 taskId) {
        openProject();
        enter(BETTER_CID);
        taskId = start(1, 0);
        decideInTurn(taskId, 0, ALL, true);
        vm.deal(disputer, DISPUTE_BOND);
        vm.prank(disputer);
        center.dispute{value: DISPUTE_BOND}(taskId);
    }

    function closeAndEmpty() private {
        vm.startPrank(projectOwner);
        submissions.closeProject(1);
        submissions.withdrawEscrow(1);
        vm.stopPrank();
    }

    function claimAll() private {
        uint64 count = center.settlementCount();
        for (uint256 index = 0; index < 3; ++index) {
            center.claim(operatorOf(index), count);
        }
    }

    function withdrawAll() private {
        address[5] memory accounts = [projectOwner, contributor, receiverOf(0), receiverOf(1), receiverOf(2)];
        for (uint256 i = 0; i < accounts.length; ++i) {
            withdraw(accounts[i]);
        }
    }

    function withdraw(address account) private {
        vm.prank(account);
        submissions.withdraw(COIN, account);
    }

    /// @dev Deregister all operators, and let a third party free their slots, as if the owners had lost their keys.
    function exitAll() private {
        for (uint256 i = 0; i < 3; ++i) {
            deregister(i);
        }
        governance.sealOperatorSet();
        vm.roll(vm.getBlockNumber() + UNBONDING_BLOCKS);
        for (uint256 i = 0; i < 3; ++i) {
            governance.releaseSlot(operatorOf(i));
            assertTrue(governance.getOperator(operatorOf(i)).status == OperatorStatus.EXITED, "exited");
        }
    }

    function takeStake(address account) private returns (uint256) {
        vm.prank(account);
        return governance.withdraw(account);
    }

    function bitOf(uint256 index) private pure returns (uint128) {
        return [uint128(1), 2, 4][index];
    }

    function checkInput(uint32 index, bytes32 terms, bytes32 champion, bytes32 challenger, uint32 k) private view {
        bytes32 taskId = taskIdOf(index, 0);
        assertEq(taskOf(taskId).inputRoot, Digests.inputRoot(taskId, terms, champion, challenger, k));
        assertEq(submissions.getProject(1).termsHash, terms);
    }
}
