// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAttestationCenter} from "../../src/interfaces/IAttestationCenter.sol";
import {IAvsGovernance} from "../../src/interfaces/IAvsGovernance.sol";
import {Rewards} from "../../src/libraries/projects/Rewards.sol";
import {
    Certificate,
    CertifiedTask,
    Evaluation,
    FeeShare,
    OperatorStatus,
    Registration,
    SignedVote,
    TaskInfo,
    TaskStatus
} from "../../src/types/Types.sol";
import {BlsSigner} from "../support/BlsSigner.sol";
import {CenterTest} from "../support/CenterTest.sol";

/// @dev Attacks by accounts that are operators or become operators. Attacks on a certificate are in `Attacks.t.sol`.
contract AttacksByOperatorsTest is CenterTest {
    uint96 private constant FEE = 0.1 ether;

    // ---- keys

    function test_rogue_key_derived_from_other_keys_cannot_register() public {
        // By registering its own key minus key 0, the attacker could sign for both operator 0 and itself.
        uint256 own = 0xbad;
        bytes memory opposite = BlsSigner.publicKey(BlsSigner.ORDER - blsSecret(0));
        Registration memory registration = registrationOf(governance, 3, STAKE);
        registration.blsKey = BlsSigner.addG1(BlsSigner.publicKey(own), opposite);
        registration.possession = possessionOf(governance, own, operatorOf(3));
        address owner = ownerOf(operatorOf(3));
        vm.deal(owner, STAKE);
        vm.prank(owner);
        vm.expectRevert(IAvsGovernance.BadPossession.selector);
        governance.registerOperator{value: STAKE}(registration);
    }

    function test_identity_signature_from_keys_that_cancel_is_rejected() public {
        deployWithOpposites(3);
        expectIdentityRefused(ALL);
    }

    function test_certificate_of_a_whole_set_whose_keys_cancel_is_rejected() public {
        deployWithOpposites(2);
        IAttestationCenter.Parameters memory next = defaultParameters();
        next.minOperators = 2;
        setParameters(next);
        expectIdentityRefused(1);
    }

    /// @dev In a batch, a certificate whose aggregate key is the identity would need no signature at all.
    function test_keys_that_cancel_are_rejected_in_a_batch_with_an_honest_certificate() public {
        deployWithOpposites(3);
        (CertifiedTask[] memory tasks,) = certifyBoth([openAndStart(1), openAndStart(2)], 5);
        tasks[1].certificate.bitmap = 3;
        vm.prank(operatorOf(0));
        vm.expectRevert(abi.encodeWithSelector(IAttestationCenter.BadAggregateSignature.selector));
        center.submitTasks(tasks, tasks[0].certificate.signature);
    }

    // ---- joining late, leaving early

    function test_late_joiner_can_neither_sign_nor_post() public {
        Evaluation memory evaluation = evaluationOf(openAndStart(1), 0);
        register(3, 1_000 * STAKE);
        vm.roll(vm.getBlockNumber() + ACTIVATION_DELAY);
        deregister(0); // so that a set with the new operator can be sealed at once
        governance.sealOperatorSet();

        bytes memory reason = abi.encodeWithSelector(IAttestationCenter.EmptySlotSigned.selector, 3);
        expectRefusal(reason, infoOf(evaluation), certify(evaluation, 15, true));
        TaskInfo memory info = infoOf(evaluation);
        Certificate memory certificate = certify(evaluation, ALL, true);
        certificate.posterSlot = 3;
        vm.prank(operatorOf(3));
        vm.expectRevert(abi.encodeWithSelector(IAttestationCenter.NotInOperatorSet.selector, operatorOf(3)));
        center.submitTask(info, certificate);
    }

    function test_exiting_operator_can_still_be_slashed_while_unbonding() public {
        Evaluation memory evaluation = evaluationOf(openAndStart(1), 0);
        center.fixSeed(evaluation.taskId, headerFor(evaluation.taskId));
        SignedVote memory approved = voteOf(evaluation, true, 1);
        SignedVote memory rejected = voteOf(evaluation, false, 1);
        deregister(0);
        governance.sealOperatorSet();
        uint256 unbonded = vm.getBlockNumber() + UNBONDING_BLOCKS;
        vm.roll(unbonded - 1);
        address owner = ownerOf(operatorOf(0));
        vm.prank(owner);
        vm.expectRevert(abi.encodeWithSelector(IAvsGovernance.StillUnbonding.selector, unbonded));
        governance.completeDeregistration(operatorOf(0), owner);

        center.proveConflict(approved, rejected, "");
        vm.roll(unbonded);
        vm.prank(owner);
        governance.completeDeregistration(operatorOf(0), owner);
        assertEq(owner.balance, STAKE - STAKE / 10 - INFORMER_REWARD);
    }

    // ---- newcomers with a majority of the stake

    function test_unadmitted_sybil_operators_cannot_register() public {
        vm.prank(timelock);
        governance.setRegistrationOpen(false);
        Registration memory registration = registrationOf(governance, 3, 1_000 * STAKE);
        address owner = ownerOf(operatorOf(3));
        vm.deal(owner, 1_000 * STAKE);
        vm.prank(owner);
        vm.expectRevert(abi.encodeWithSelector(IAvsGovernance.NotAdmitted.selector, owner));
        governance.registerOperator{value: 1_000 * STAKE}(registration);
    }

    function test_sybil_operators_sealed_right_after_registering_cannot_vote_yet() public {
        vm.roll(vm.getBlockNumber() + EPOCH_BLOCKS);
        register(3, 1_000 * STAKE);
        governance.sealOperatorSet();
        assertEq(governance.sealedSet(2).totalStake, 3 * STAKE);
        Evaluation memory evaluation = evaluationOf(openAndStart(1), 0);
        assertEq(taskOf(evaluation.taskId).setVersion, 2);
        bytes memory reason = abi.encodeWithSelector(IAttestationCenter.EmptySlotSigned.selector, 3);
        expectRefusal(reason, infoOf(evaluation), certify(evaluation, 8, true));
    }

    /// @dev An operator that was admitted with little stake deposits a majority of all stake in the block of a seal.
    function test_majority_stake_bought_just_before_the_seal_decides_nothing() public {
        register(3, MIN_STAKE);
        vm.roll(vm.getBlockNumber() + EPOCH_BLOCKS);
        vm.deal(address(this), 1_000 * STAKE);
        governance.increaseStake{value: 1_000 * STAKE}(operatorOf(3), 1_000 * STAKE);
        governance.sealOperatorSet();
        Evaluation memory evaluation = evaluationOf(openAndStart(1), 0);
        uint96 total = 3 * STAKE + MIN_STAKE;
        bytes memory reason = abi.encodeWithSelector(IAttestationCenter.QuorumNotReached.selector, MIN_STAKE, total);
        expectRefusal(reason, infoOf(evaluation), certify(evaluation, 8, true));
        expectRefusal(reason, infoOf(evaluation), certify(evaluation, 8, false));
    }

    function test_dispute_overturns_a_false_sybil_verdict_and_slashes_each_signer() public {
        register(3, 100 * STAKE);
        register(4, 100 * STAKE);
        sealLater();
        bytes32 taskId = openAndStart(1);
        decide(taskId, 0, 24, true); // the honest three cannot stop it
        assertTrue(taskOf(taskId).status == TaskStatus.SETTLED, "settled");

        address honest = makeAddress("honest");
        vm.prank(honest);
        center.dispute(taskId);
        vm.prank(resolver);
        center.resolve(taskId, true);
        assertEq(stakeOf(3), 80 * STAKE - INFORMER_REWARD);
        assertEq(stakeOf(4), 80 * STAKE - INFORMER_REWARD);
        assertEq(stakeOf(0), STAKE);
        assertEq(governance.creditOf(honest), INFORMER_REWARD);
        assertEq(governance.creditOf(treasury), 40 * STAKE + INFORMER_REWARD);
    }

    // ---- minorities

    function test_minority_of_34_percent_rejecting_a_true_evaluation_slashes_nobody() public {
        deployWithStakes(33 ether, 33 ether, 34 ether);
        bytes32 taskId = openAndStart(1);
        for (uint8 attempt = 0; attempt < 3; ++attempt) {
            decide(taskId, attempt, 4, false);
        }
        assertEq(governance.pot(), 0);
        assertEq(governance.creditOf(treasury), 0);
        for (uint256 index = 0; index < 3; ++index) {
            assertTrue(governance.getOperator(operatorOf(index)).status == OperatorStatus.ACTIVE, "active");
        }
    }

    // ---- a signer left out for profit

    function test_omitting_a_signer_earns_nobody_more() public {
        bytes32[2] memory tasks = [openAndStart(1), openAndStart(2)];
        goToTurn(0, 3);
        submit(0, evaluationOf(tasks[0], 0), ALL, true);
        submit(0, evaluationOf(tasks[1], 0), 3, true); // without operator 2
        center.claim(operatorOf(0), 2);

        uint256 fair = earnedBySigning(0);
        uint256 greedy = earnedBySigning(1);
        assertEq(fair, FEE / 4 + FEE / 2 / 3);
        assertEq(greedy, FEE / 4 * 2 / 3 + FEE / 2 / 3);
        assertLe(greedy, fair);
    }

    function test_omitting_a_signer_when_posting_out_of_turn_earns_nobody_more() public {
        bytes32[2] memory tasks = [openAndStart(1), openAndStart(2)];
        goToTurn(1, 3);
        submit(0, evaluationOf(tasks[0], 0), ALL, true);
        submit(0, evaluationOf(tasks[1], 0), 3, true);
        center.claim(operatorOf(0), 2);
        assertEq(earnedBySigning(0), FEE * 3 / 4 / 3);
        assertEq(earnedBySigning(1), FEE * 3 / 4 / 3);
    }

    // ---- steps

    /// @dev Without the performer's part, which depends on chance.
    function earnedBySigning(uint256 payment) private view returns (uint256) {
        FeeShare memory share = market.payments()[payment].share;
        share.isPerformer = false;
        return this.shareOf(share);
    }

    function shareOf(FeeShare calldata share) external pure returns (uint256) {
        return Rewards.shareOf(FEE, share);
    }

    /// @dev The keys of operators 0 and 1 sum to the identity. For that key, the identity is a signature on any message.
    function deployWithOpposites(uint256 count) private {
        deploy();
        register(0, STAKE);
        registerFor(governance, oppositeOf(0, 1));
        if (count == 3) register(2, STAKE);
        activateAndSeal();
    }

    function expectIdentityRefused(uint128 signers) private {
        Evaluation memory evaluation = evaluationOf(openAndStart(1), 0);
        Certificate memory certificate = certify(evaluation, signers, true);
        (certificate.bitmap, certificate.signature) = (3, new bytes(256));
        bytes memory reason = abi.encodeWithSelector(IAttestationCenter.BadAggregateSignature.selector);
        expectRefusal(reason, infoOf(evaluation), certificate);
    }

    /// @dev A valid registration of operator `index` with the negated key of operator `of_`.
    function oppositeOf(uint256 of_, uint256 index) private view returns (Registration memory registration) {
        uint256 secret = BlsSigner.ORDER - blsSecret(of_);
        registration = registrationOf(governance, index, STAKE);
        registration.blsKey = BlsSigner.publicKey(secret);
        registration.possession = possessionOf(governance, secret, operatorOf(index));
        registration.consent = consentBy(signingSecret(index), governance, ownerOf(operatorOf(index)), secret);
    }
}
