// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAttestationCenter} from "../../src/interfaces/IAttestationCenter.sol";
import {IAvsGovernance} from "../../src/interfaces/IAvsGovernance.sol";
import {Certificate, Code, Evaluation, Offence, OperatorStatus, ProjectParams} from "../../src/types/Types.sol";
import {FakeStakeSource} from "../support/FakeStakeSource.sol";
import {FlowTest} from "../support/FlowTest.sol";
import {BurningHook} from "../support/GovernanceHooks.sol";

/// @dev The most that a hostile project owner, quorum or timelock can take from an honest operator's stake.
contract HostileStakeTest is FlowTest {
    uint16 private constant MAX_REJECTION_BPS = 500;
    uint16 private constant MAX_SLASH_BPS = 2_000;
    uint128 private constant COLLUDERS = 6; // operators 1 and 2; operator 0 is honest

    function setUp() public {
        deployAll(true);
    }

    // ---- an owner whose evaluator is not deterministic, so that operators reject each other

    function test_owner_who_gets_every_performer_rejected_jails_nobody() public {
        for (uint256 i = 0; i < 10; ++i) {
            register(i, MIN_STAKE);
        }
        activateAndSeal();
        rejectEveryPerformer(publish(), 10);
        for (uint256 i = 0; i < 10; ++i) {
            assertTrue(governance.getOperator(operatorOf(i)).status == OperatorStatus.ACTIVE, "active");
            assertEq(stakeOf(i), MIN_STAKE);
        }
        sealLater();
        assertTrue(center.canOpen(), "tasks still open");
    }

    // ---- a quorum

    function test_quorum_rejecting_the_minority_takes_none_of_its_stake() public {
        registerAndSeal(3);
        rejectOperatorZero(publish(), COLLUDERS);
        assertEq(stakeOf(0), STAKE);
    }

    // ---- operators that leave

    /// @dev Keepers seal no set of fewer than three operators, so the two that deregister go on voting.
    function test_deregistered_operator_in_the_latest_set_is_slashed_for_each_false_verdict() public {
        registerAndSeal(3);
        deregister(0);
        deregister(1);
        for (uint256 i = 0; i < 5; ++i) {
            uint256 before = stakeOf(0);
            vm.prank(address(center));
            governance.slashAll(Offence(bytes32(i), 1, 3, OVERTURNED_BPS, true, address(this)), treasury);
            assertEq(stakeOf(0), less(before, OVERTURNED_BPS) - governance.informerReward());
            vm.roll(vm.getBlockNumber() + 3 * EPOCH_BLOCKS);
        }
    }

    // ---- a timelock

    function test_timelock_with_a_fake_stake_source_takes_nothing_by_rejections() public {
        registerAndSeal(3);
        register(3, MIN_STAKE);
        FakeStakeSource source = new FakeStakeSource();
        source.set(ownerOf(operatorOf(3)), 1e6 ether);
        vm.prank(timelock);
        governance.setStakeSource(source);
        vm.prank(ownerOf(operatorOf(3)));
        governance.backOperator(operatorOf(3));
        governance.readBacking(operatorOf(3));
        vm.roll(vm.getBlockNumber() + ACTIVATION_DELAY);
        governance.readBacking(operatorOf(3));
        sealLater();
        setSlashes(MAX_REJECTION_BPS, MAX_SLASH_BPS);

        for (uint256 i = 0; i < 5; ++i) {
            rejectOperatorZero(publish(), 8); // operator 3 alone
        }
        assertEq(stakeOf(0), STAKE);
    }

    /// @dev The timelock also controls the quorum and the resolver, and has many tasks and verdicts to use.
    function test_departed_operator_is_slashed_once_more_per_kind_and_paid_the_rest() public {
        registerAndSeal(3);
        ProjectParams memory params = defaultProject();
        (params.disputeBlocks, params.attemptBlocks) = (7_000, 2_000);
        createProject(params);
        decide(start(0, 0), 0, ALL, true);
        bytes32[3] memory verdicts;
        bytes32[3] memory tasks;
        for (uint32 i = 0; i < 3; ++i) {
            verdicts[i] = start(enter([BETTER_CID, BEST_CID, "bafkreiother"][i]), 0);
            decide(verdicts[i], 0, ALL, true);
            tasks[i] = publishWith(params);
            center.fixSeed(tasks[i], headerFor(tasks[i]));
        }
        deregister(0);
        governance.sealOperatorSet();
        uint256 unbondedAt = vm.getBlockNumber() + UNBONDING_BLOCKS;
        setSlashes(MAX_REJECTION_BPS, MAX_SLASH_BPS);
        BurningHook hook = new BurningHook();
        vm.prank(timelock);
        governance.setLogic(hook);

        for (uint256 i = 0; i < 3; ++i) {
            rejectOperatorZero(tasks[i], COLLUDERS);
            vm.deal(address(this), DISPUTE_BOND);
            center.dispute{value: DISPUTE_BOND}(verdicts[i]);
            vm.prank(resolver);
            center.resolve(verdicts[i], true);
            vm.roll(vm.getBlockNumber() + 2 * (EPOCH_BLOCKS + 1));
        }
        vm.roll(unbondedAt);
        pause();
        address destination = makeAddress("destination");
        vm.prank(ownerOf(operatorOf(0)));
        governance.completeDeregistration(operatorOf(0), destination);
        assertEq(destination.balance, less(STAKE, MAX_SLASH_BPS) - INFORMER_REWARD);
    }

    function test_timelock_cannot_take_stake_or_escrow() public {
        registerAndSeal(3);
        createProject(defaultProject());
        decide(start(0, 0), 0, ALL, true);
        vm.startPrank(timelock);
        vm.expectPartialRevert(IAvsGovernance.NotAttestationCenter.selector);
        governance.slash(operatorOf(0), 10_000, "case", false);
        governance.eject(operatorOf(0));
        vm.expectPartialRevert(IAvsGovernance.NotOperatorOwner.selector);
        governance.completeDeregistration(operatorOf(0), timelock);
        vm.expectRevert();
        submissions.closeProject(1);
        vm.expectRevert();
        submissions.withdrawEscrow(1);
        assertEq(stakeOf(0), STAKE);
    }

    // ---- steps

    /// @dev Create a project, and go to the first attempt of its baseline's task.
    function publish() private returns (bytes32) {
        return publishWith(defaultProject());
    }

    function publishWith(ProjectParams memory params) private returns (bytes32 taskId) {
        vm.deal(address(this), POOL + BUDGET);
        taskId = submissions.latestTaskOf(submissions.createProject{value: POOL + BUDGET}(params), 0);
        goToStart(taskId);
    }

    function rejectEveryPerformer(bytes32 taskId, uint8 count) private {
        uint128 everybody = governance.sealedSet(1).occupied;
        for (uint8 attempt = 0; attempt < count; ++attempt) {
            decide(taskId, attempt, everybody ^ uint128(2 ** performerIndex(taskId, attempt)), false);
        }
    }

    /// @dev Reject attempts until operator 0's is rejected. Earlier performers propose UNAVAILABLE, which is never
    ///      slashed.
    function rejectOperatorZero(bytes32 taskId, uint128 rejecters) private {
        bool isItsAttempt = false;
        for (uint8 attempt = center.effectiveAttempt(taskId); !isItsAttempt; ++attempt) {
            Evaluation memory evaluation = evaluationOf(taskId, attempt);
            isItsAttempt = evaluation.performer == operatorOf(0);
            if (!isItsAttempt) evaluation.code = Code.UNAVAILABLE;
            Certificate memory certificate = certify(evaluation, rejecters, false);
            if (center.seedOf(taskId) != 0) certificate.header = "";
            submitAs(1, infoOf(evaluation), certificate);
        }
    }

    function setSlashes(uint16 guiltyBps, uint16 otherBps) private {
        vm.prank(timelock);
        center.setParameters(IAttestationCenter.Parameters(3, TURN_BLOCKS, guiltyBps, otherBps, otherBps));
    }

    function stakeOf(uint256 index) private view returns (uint256) {
        return governance.getOperator(operatorOf(index)).stake;
    }

    function less(uint256 stake, uint256 bps) private pure returns (uint256) {
        return stake - stake * bps / 10_000;
    }
}
