// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAttestationCenter} from "../../src/interfaces/IAttestationCenter.sol";
import {IHoldout} from "../../src/interfaces/IHoldout.sol";
import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {
    Certificate,
    Code,
    Evaluation,
    Project,
    ProjectParams,
    ProjectStatus,
    RewardRule,
    Terms
} from "../../src/types/Types.sol";
import {FreezingToken} from "./FakeTokens.sol";
import {FlowTest} from "./FlowTest.sol";

/// @dev Version 2 competitions on the real contracts, with real certificates and a block every 12 s. Every model is
///      BETTER_CID, and an author's models differ in their salt.
abstract contract PrizeTest is FlowTest {
    uint96 internal constant PRIZE = 2 ether;
    uint96 internal constant HALF = 1 ether;
    uint96 internal constant CLAIM_BOND = 0.1 ether;
    uint96 internal constant TASK_FEE = 0.03 ether;
    uint96 internal constant FUNDS = 100 ether; // of every account at the start
    uint32 internal constant FULL_GAIN = 100_000;
    uint32 internal constant FALSE_GAIN = 900_000;
    uint24 internal constant WITHHELD_BLOCKS = 7_000;
    uint256 internal constant DAY_BLOCKS = 7_200;
    bytes32 internal constant TEST_SET = keccak256("test set");
    bytes32 internal constant SEAL = keccak256(abi.encode(TEST_SET));

    address internal winner = makeAddress("winner");
    address internal rival = makeAddress("rival");
    FreezingToken internal dollar;
    address internal token = COIN; // of the current competition
    uint256 internal id;
    uint40 internal deadline;

    function setUp() public virtual {
        vm.warp(1_800_000_000);
        deployAll(true);
        registerAndSeal(3);
        dollar = new FreezingToken();
        vm.prank(timelock);
        submissions.setToken(address(dollar), 1);
        fund(projectOwner);
        fund(winner);
        fund(rival);
    }

    // ---- owners

    /// @dev The smallest budget, and a rate that pays the whole prize at FULL_GAIN.
    function prizeParams(uint96 guaranteed) internal view returns (ProjectParams memory params) {
        params = defaultProject();
        (params.token, params.pool, params.maxReward) = (token, PRIZE, PRIZE);
        params.rewardRule = RewardRule.LINEAR;
        params.rewardRate = guaranteed == PRIZE ? 1 : (PRIZE - guaranteed) / FULL_GAIN;
        (params.bond, params.fee, params.budget) = (CLAIM_BOND, TASK_FEE, 4 * TASK_FEE);
        (params.minGain, params.tolerance) = (1, 0);
        (params.maxAttempts, params.attemptBlocks, params.disputeBlocks) = (24, 300, WITHHELD_BLOCKS);
        // forge-lint: disable-next-line(unsafe-typecast) A few million blocks.
        params.openUntil = uint40(vm.getBlockNumber() + (30 + 365) * DAY_BLOCKS);
    }

    function publishedTerms() internal pure returns (Terms memory) {
        return Terms(REPORT_CID, REPORT_CID, REPORT_CID, 32, 10_000, 0);
    }

    function createGated(ProjectParams memory params) internal {
        vm.prank(projectOwner);
        id = submissions.createGatedProject{value: coin(params.pool + params.budget)}(params, address(holdout));
    }

    function openFor(uint40 duration, uint96 guaranteed) internal {
        deadline = uint40(vm.getBlockTimestamp()) + duration;
        vm.prank(projectOwner);
        holdout.openWithGuarantee(id, SEAL, deadline, guaranteed, publishedTerms());
    }

    /// @dev Phase REGISTRATION, with the winner's model 0 and the rival's models 1 to `rivals`.
    function publish(uint96 guaranteed, uint256 rivals) internal {
        createGated(prizeParams(guaranteed));
        openFor(30 days, guaranteed);
        certifyHead(Code.VALID, 0);
        holdout.register(id, winner, commitmentBy(winner, 0));
        for (uint256 salt = 1; salt <= rivals; ++salt) {
            holdout.register(id, rival, commitmentBy(rival, salt));
        }
    }

    function release() internal {
        if (vm.getBlockTimestamp() < deadline + RELEASE_DELAY) passUntil(deadline + RELEASE_DELAY);
        vm.prank(projectOwner);
        holdout.release(id, TEST_SET);
    }

    function releaseAndCheck(Code code) internal {
        release();
        certifyHead(code, 0);
        holdout.settle(id);
    }

    function close() internal {
        vm.prank(projectOwner);
        submissions.closeProject(id);
    }

    // ---- entrants

    /// @dev The first turn, in which the rival's false claims rank above the winner's true one.
    function goToTurn(uint96 guaranteed, uint32 gain, uint256 rivals) internal {
        publish(guaranteed, rivals);
        releaseAndCheck(Code.VALID);
        claimAs(winner, 0, gain);
        for (uint256 salt = 1; salt <= rivals; ++salt) {
            claimAs(rival, salt, FALSE_GAIN);
        }
        pass(CLAIM_TIME);
    }

    function claimAs(address author, uint256 salt, uint32 gain) internal returns (uint32) {
        bytes32 commitment = commitmentBy(author, salt);
        vm.prank(author);
        return holdout.claim{value: coin(CLAIM_BOND)}(id, commitment, gain);
    }

    /// @dev Sign `Claim` without the contracts' own library.
    function signClaim(uint256 key, bytes32 commitment, uint32 minGain, address payer)
        internal
        view
        returns (bytes memory)
    {
        bytes32 kind = keccak256("Claim(bytes32 commitment,uint32 minGain,address payer)");
        return signForHoldout(key, abi.encode(kind, commitment, minGain, payer));
    }

    function signPayee(uint256 key, address payee, uint64 sequence) internal view returns (bytes memory) {
        bytes32 kind = keccak256("Payee(uint256 projectId,address payee,uint64 sequence)");
        return signForHoldout(key, abi.encode(kind, id, payee, sequence));
    }

    function signForHoldout(uint256 key, bytes memory encodedStruct) internal view returns (bytes memory) {
        bytes32 content = keccak256(encodedStruct);
        return signEcdsa(key, keccak256(abi.encodePacked(hex"1901", separatorOf(address(holdout)), content)));
    }

    function enterModel(uint256 salt) internal returns (uint32) {
        return holdout.enterAndReveal(id, BETTER_CID, bytes32(salt));
    }

    function win(uint32 gain) internal {
        enterModel(0);
        finishWin(gain);
    }

    function finishWin(uint32 gain) internal {
        certifyHead(Code.VALID, gain);
        passBlocks(WITHHELD_BLOCKS);
        holdout.settle(id);
        assertPhase(IHoldout.Phase.WON);
    }

    // ---- operators and keepers

    /// @dev Certify the running task in the current block, or in the first one that allows it.
    function certifyHead(Code code, uint32 gain) internal returns (bytes32 taskId) {
        taskId = headTask();
        uint256 first = taskOf(taskId).seedBlock + 1;
        if (vm.getBlockNumber() < first) passBlocks(first - vm.getBlockNumber());
        uint256 current = vm.getBlockNumber();
        goToStart(taskId); // forge's chain remembers only 256 block hashes, so store the seed while that is possible
        center.fixSeed(taskId, headerFor(taskId));
        vm.roll(current);

        Evaluation memory evaluation = evaluationOf(taskId, 0);
        (evaluation.code, evaluation.gainLowerBound) = (code, int64(uint64(gain)));
        evaluation.challengerScore = evaluation.championScore + evaluation.gainLowerBound;
        Certificate memory certificate = certify(evaluation, ALL, true);
        certificate.header = "";
        submitAs(0, infoOf(evaluation), certificate);
    }

    /// @dev Let the head's next tasks expire, with the calls that keepers make.
    function expireTasks(uint256 count) internal {
        for (uint256 i = 0; i < count; ++i) {
            bytes32 taskId = headTask();
            if (vm.getBlockNumber() < deadlineOf(taskId)) passBlocks(deadlineOf(taskId) - vm.getBlockNumber());
            center.expireTask(taskId);
            submissions.advance(id, 8);
        }
    }

    function overturn(bytes32 taskId) internal {
        vm.prank(contributor);
        center.dispute{value: DISPUTE_BOND}(taskId);
        vm.prank(resolver);
        center.resolve(taskId, true);
    }

    /// @dev Let the three operators be too few, or enough again.
    function setOperatorsMissing(bool areMissing) internal {
        IAttestationCenter.Parameters memory parameters = center.parameters();
        parameters.minOperators = areMissing ? 4 : 3;
        vm.prank(timelock);
        center.setParameters(parameters);
    }

    // ---- time and money

    function pass(uint256 time) internal {
        passBlocks((time + 11) / 12);
    }

    function passUntil(uint256 time) internal {
        pass(time - vm.getBlockTimestamp());
    }

    function passBlocks(uint256 blocks) internal {
        vm.roll(vm.getBlockNumber() + blocks);
        vm.warp(vm.getBlockTimestamp() + 12 * blocks);
    }

    function fund(address account) internal {
        vm.deal(account, FUNDS);
        dollar.mint(account, FUNDS);
        vm.startPrank(account);
        dollar.approve(address(submissions), type(uint256).max);
        dollar.approve(address(holdout), type(uint256).max);
        vm.stopPrank();
    }

    /// @dev Close the finished competition, refund its claims and sweep. Holdout must be empty afterwards.
    function drain() internal {
        if (project().status != ProjectStatus.CLOSED) close();
        if (project().poolFree + project().budgetFree != 0) {
            vm.prank(projectOwner);
            submissions.withdrawEscrow(id);
        }
        IHoldout.Claim[] memory claims = holdout.claimsOf(id, 1, type(uint32).max);
        for (uint32 i = 0; i < claims.length; ++i) {
            if (claims[i].bond != 0) holdout.refund(id, i + 1);
        }
        holdout.sweep(token);
        assertEq(wealthOf(address(holdout)) + holdout.escrowOf(token), 0);
        assertEq(wealthOf(address(submissions)), submissions.escrowOf(token));
    }

    // ---- read

    function commitmentBy(address author, uint256 salt) internal view returns (bytes32) {
        return submissions.commitmentOf(id, author, BETTER_CID, bytes32(salt));
    }

    function coin(uint256 amount) internal view returns (uint256) {
        return token == COIN ? amount : 0;
    }

    /// @dev An account's balance and its credit in the market.
    function wealthOf(address account) internal view returns (uint256) {
        return (token == COIN ? account.balance : dollar.balanceOf(account)) + submissions.creditOf(account, token);
    }

    function headTask() internal view returns (bytes32) {
        return submissions.latestTaskOf(id, project().head);
    }

    function project() internal view returns (Project memory) {
        return submissions.getProject(id);
    }

    function competition() internal view returns (IHoldout.Competition memory) {
        return holdout.competitionOf(id);
    }

    // ---- assert

    function assertPhase(IHoldout.Phase expected) internal view {
        assertEq(uint256(competition().phase), uint256(expected));
    }

    function assertEnding(IHoldout.Ending expected) internal view {
        assertPhase(IHoldout.Phase.NO_WINNER);
        assertEq(uint256(holdout.detailsOf(id).ending), uint256(expected));
    }

    function assertOwnerPaid(uint256 prize, uint256 fees) internal view {
        assertEq(wealthOf(projectOwner), FUNDS - prize - fees * TASK_FEE);
    }

    function expectBad(string memory name) internal {
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadParameter.selector, name));
    }

    function assertCannotCancel() internal {
        vm.expectRevert(abi.encodeWithSelector(IHoldout.CannotCancel.selector, competition().phase));
        close();
    }
}
