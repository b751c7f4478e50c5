// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IERC20} from "@openzeppelin/contracts/token/ERC20/IERC20.sol";
import {SafeERC20} from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";
import {ReentrancyGuardTransient} from "@openzeppelin/contracts/utils/ReentrancyGuardTransient.sol";
import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {IAdministration} from "./interfaces/IAdministration.sol";
import {IHoldout} from "./interfaces/IHoldout.sol";
import {IModelSubmission} from "./interfaces/IModelSubmission.sol";
import {Tokens} from "./libraries/Tokens.sol";
import {Ranking} from "./libraries/projects/Ranking.sol";
import {Outcome, Project, ProjectStatus, RewardStatus} from "./types/Types.sol";

/// @title Runs competitions on a hidden test set. It is the gate of such projects, and the only way to submit to them.
/// @dev                                                                      ┌── skip ──┐
///                                                                           ↓          │
///     open → REGISTRATION → AWAITING_TEST_SET ── release ──→ CLAIMS ──────→ TURN ──────┴── enter ──→ VERIFICATION
///                                                                           ↑                             │
///                                                                           └── failed or requeued ── settle ──→ WON
///
///        The phase is NO_WINNER once no claim is left, or once the project accepts no more submissions and no claim is
///        in the market. Both conditions are permanent, so bonds are safe to refund from then on.
contract Holdout is IHoldout, ReentrancyGuardTransient {
    using Ranking for Ranking.Queue;
    using SafeERC20 for IERC20;

    struct Entry {
        uint40 registeredAt;
        uint32 claim;
    }

    /// @dev The stored form of a competition. `Competition` explains the fields that the two structs share.
    struct Record {
        uint40 deadline;
        uint40 claimsUntil;
        uint40 turnFrom;
        uint32 index;
        bool isWon;
        bool isRequeued; // the best claim has had a turn without a verdict, so missing this one costs no bond
        bool isUnderfunded; // the project could not pay for a task when this turn began
        bytes32 seal;
        bytes32 data;
        Claim[] claims; // claim n is at position n - 1
        Ranking.Queue ranking; // the standing claims, and the winner
        mapping(address author => mapping(bytes32 commitment => Entry)) entries;
    }

    /// @inheritdoc IHoldout
    IModelSubmission public immutable market;
    /// @inheritdoc IHoldout
    IAdministration public immutable administration;
    /// @inheritdoc IHoldout
    address public immutable treasury;

    uint32 private immutable _releaseDelay;
    uint32 private immutable _claimTime;
    uint32 private immutable _turnTime;

    /// @inheritdoc IHoldout
    mapping(address token => uint256) public escrowOf;
    mapping(uint256 projectId => Record) private _records;

    /// @dev `market_` need not be deployed yet. Periods are in seconds.
    constructor(
        IModelSubmission market_,
        IAdministration administration_,
        // slither-disable-next-line missing-zero-check ModelSubmission checks the wiring.
        address treasury_,
        uint32 releaseDelay,
        uint32 claimTime,
        uint32 turnTime
    ) {
        if (claimTime == 0) revert IModelSubmission.BadParameter("claimTime");
        if (turnTime == 0) revert IModelSubmission.BadParameter("turnTime");
        market = market_;
        administration = administration_;
        treasury = treasury_;
        _releaseDelay = releaseDelay;
        _claimTime = claimTime;
        _turnTime = turnTime;
    }

    /// @dev Accepts the bonds that the market refunds in ETH.
    receive() external payable {
        if (msg.sender != address(market)) revert NotMarket(msg.sender);
    }

    // ---- owners

    /// @inheritdoc IHoldout
    function open(uint256 projectId, bytes32 seal, uint40 deadline) external {
        Project memory project = market.getProject(projectId);
        if (msg.sender != project.owner) revert IModelSubmission.NotProjectOwner(msg.sender);
        if (market.gateOf(projectId) != address(this)) revert WrongGate(projectId);
        if (_hasEnded(project)) revert IModelSubmission.ProjectNotOpen(projectId);
        Record storage record = _requirePhase(projectId, Phase.NONE);
        if (deadline <= block.timestamp) revert IModelSubmission.BadParameter("deadline");

        record.seal = seal;
        record.deadline = deadline;
        emit CompetitionOpened(projectId, seal, deadline, deadline + _releaseDelay);
    }

    /// @inheritdoc IHoldout
    function release(uint256 projectId, bytes32 data) external {
        Record storage record = _requirePhase(projectId, Phase.AWAITING_TEST_SET);
        uint40 releaseFrom = record.deadline + _releaseDelay;
        if (block.timestamp < releaseFrom) revert ReleaseTooEarly(releaseFrom);
        Project memory project = market.getProject(projectId);
        // Nobody can enter while the baseline is pending, so the claim period must not start yet.
        if (project.status != ProjectStatus.OPEN) revert IModelSubmission.ProjectNotOpen(projectId);
        if (record.seal == 0 && msg.sender != project.owner) revert IModelSubmission.NotProjectOwner(msg.sender);
        if (data == 0 || (record.seal != 0 && keccak256(abi.encode(data)) != record.seal)) revert WrongTestSet();

        uint40 claimsUntil = _now() + _claimTime;
        record.data = data;
        record.claimsUntil = claimsUntil;
        record.turnFrom = claimsUntil;
        emit HoldoutReleased(projectId, data, claimsUntil, _turnTime);
    }

    // ---- entrants

    /// @inheritdoc IHoldout
    function register(uint256 projectId, address author, bytes32 commitment) external {
        Record storage record = _records[projectId];
        // Only the deadline is checked, because querying the market for the phase would cost 50 % more gas.
        if (record.deadline == 0) revert WrongPhase(Phase.NONE);
        if (block.timestamp >= record.deadline) revert RegistrationOver(record.deadline);
        Entry storage entry = record.entries[author][commitment];
        if (entry.registeredAt != 0) revert AlreadyRegistered();

        entry.registeredAt = _now();
        emit ModelRegistered(projectId, author, commitment);
    }

    /// @inheritdoc IHoldout
    function claim(uint256 projectId, bytes32 commitment, uint32 gain)
        external
        payable
        nonReentrant
        returns (uint32 number)
    {
        Record storage record = _requirePhase(projectId, Phase.CLAIMS);
        Entry storage entry = record.entries[msg.sender][commitment];
        if (entry.registeredAt == 0) revert NotRegistered();
        if (entry.claim != 0) revert AlreadyClaimed(entry.claim);
        Project memory project = market.getProject(projectId);
        if (SafeCast.toInt256(gain) < project.minGain) revert GainTooSmall(project.minGain);

        record.claims.push(Claim(msg.sender, project.bond, commitment, gain, entry.registeredAt, ClaimStatus.STANDING));
        number = SafeCast.toUint32(record.claims.length);
        entry.claim = number;
        record.ranking.add(number, gain, entry.registeredAt);
        escrowOf[project.token] += project.bond;
        emit ClaimMade(projectId, number, msg.sender, commitment, gain);
        Tokens.collect(project.token, project.bond);
    }

    /// @inheritdoc IHoldout
    function enter(uint256 projectId) external nonReentrant returns (uint32 index) {
        Record storage record = _requirePhase(projectId, Phase.TURN);
        uint32 number = record.ranking.best();
        Claim storage best = record.claims[number - 1];
        if (msg.sender != best.author) revert NotYourTurn(best.author);
        if (market.coveredEntries(projectId) == 0) revert ProjectUnderfunded(projectId);

        address token = _tokenOf(projectId);
        if (token != Tokens.COIN) IERC20(token).forceApprove(address(market), best.bond);
        uint256 value = token == Tokens.COIN ? best.bond : 0;
        index = market.commitFor{value: value}(projectId, best.commitment, msg.sender, "");
        record.index = index;
        emit ClaimEntered(projectId, number, index);
    }

    // ---- anyone

    /// @inheritdoc IHoldout
    function skip(uint256 projectId) external nonReentrant {
        Record storage record = _requirePhase(projectId, Phase.TURN);
        uint40 turnUntil = _turnUntil(record);
        if (block.timestamp < turnUntil) revert TurnNotOver(turnUntil);

        // Use the funding at the start of the turn. Otherwise a rival could top up and skip in one transaction.
        if (record.isUnderfunded) _requeue(projectId);
        else _fail(projectId, Outcome.UNREVEALED, !record.isRequeued);
    }

    /// @inheritdoc IHoldout
    // slither-disable-next-line reentrancy-no-eth,reentrancy-benign The market's `release` calls no other contract.
    function settle(uint256 projectId) external nonReentrant {
        Record storage record = _requirePhase(projectId, Phase.VERIFICATION);
        uint32 index = record.index;
        Outcome outcome = market.getSubmission(projectId, index).outcome;
        if (outcome == Outcome.NONE) revert IModelSubmission.SubmissionsPending(projectId);
        if (market.withheldReward(projectId, index).status != RewardStatus.NONE) market.release(projectId, index);

        // An overturned verdict stays IMPROVED, but the market restores the previous champion.
        if (market.getProject(projectId).championIndex == index) _win(projectId);
        else if (outcome == Outcome.EXPIRED || outcome == Outcome.CANCELLED) _requeue(projectId);
        else _fail(projectId, outcome, outcome != Outcome.EVALUATOR_FAILED);

        address token = _tokenOf(projectId);
        // slither-disable-next-line unused-return `sweep` finds any surplus from the balance.
        if (market.creditOf(address(this), token) != 0) market.withdraw(token, address(this));
    }

    /// @inheritdoc IHoldout
    function refund(uint256 projectId, uint32 number) external nonReentrant {
        Record storage record = _records[projectId];
        if (number == 0 || number > record.claims.length) revert UnknownClaim(projectId, number);
        Claim storage refunded = record.claims[number - 1];
        uint96 amount = refunded.bond;
        if (amount == 0) revert IModelSubmission.NothingToWithdraw();
        Phase phase = _phaseOf(projectId);
        bool isOver = phase == Phase.WON || phase == Phase.NO_WINNER;
        if (refunded.status == ClaimStatus.STANDING && !isOver) revert WrongPhase(phase);
        // Keepers refund every claim, so an author's code must not run at their expense.
        if (refunded.author.code.length != 0 && msg.sender != refunded.author) {
            revert RefundNeedsAuthor(refunded.author);
        }

        address token = _tokenOf(projectId);
        refunded.bond = 0;
        escrowOf[token] -= amount;
        emit ClaimRefunded(projectId, number, refunded.author, amount);
        Tokens.pay(token, refunded.author, amount);
    }

    /// @inheritdoc IHoldout
    function sweep(address token) external nonReentrant returns (uint256 amount) {
        uint256 balance = token == Tokens.COIN ? address(this).balance : IERC20(token).balanceOf(address(this));
        // A bond that is in the market counts as owed but is not in the balance, so a sweep may leave that much behind.
        amount = Math.saturatingSub(balance, escrowOf[token]);
        if (amount > 0) Tokens.pay(token, treasury, amount);
    }

    // ---- the three ways in which a turn ends

    function _win(uint256 projectId) private {
        Record storage record = _records[projectId];
        uint32 number = record.ranking.best();
        Claim storage winner = record.claims[number - 1];
        winner.status = ClaimStatus.WON;
        record.isWon = true;
        emit ClaimEnded(projectId, number, winner.author, Outcome.IMPROVED, true, 0);
    }

    function _requeue(uint256 projectId) private {
        Record storage record = _records[projectId];
        emit ClaimRequeued(projectId, record.ranking.best());
        _startTurn(projectId, true);
    }

    /// @dev Remove the best claim and start the next turn. Its bond is forfeited entirely or not at all, whereas the
    ///      market's own rules would often keep only the fee.
    function _fail(uint256 projectId, Outcome outcome, bool isForfeited) private {
        Record storage record = _records[projectId];
        uint32 number = record.ranking.removeBest();
        Claim storage failed = record.claims[number - 1];
        uint96 lost = isForfeited ? failed.bond : 0;
        failed.status = ClaimStatus.FAILED;
        failed.bond -= lost;
        escrowOf[_tokenOf(projectId)] -= lost;
        emit ClaimEnded(projectId, number, failed.author, outcome, false, lost);
        _startTurn(projectId, false);
    }

    function _startTurn(uint256 projectId, bool isRequeued) private {
        Record storage record = _records[projectId];
        record.index = 0;
        record.turnFrom = _now();
        record.isRequeued = isRequeued;
        record.isUnderfunded = market.coveredEntries(projectId) == 0;
    }

    // ---- views

    /// @inheritdoc IHoldout
    function dataFor(uint256 projectId, uint32 index) external view returns (bytes32 data, uint32 gain) {
        Record storage record = _records[projectId];
        if (index == 0 || index != record.index) return (0, 0);
        return (record.data, record.claims[record.ranking.best() - 1].gain);
    }

    /// @inheritdoc IHoldout
    function competitionOf(uint256 projectId) external view returns (Competition memory competition) {
        Record storage record = _records[projectId];
        Phase phase = _phaseOf(projectId);
        if (phase == Phase.NONE) return competition;
        return Competition({
            phase: phase,
            seal: record.seal,
            data: record.data,
            deadline: record.deadline,
            releaseFrom: record.deadline + _releaseDelay,
            claimsUntil: record.claimsUntil,
            turnUntil: phase == Phase.TURN ? _turnUntil(record) : 0,
            claims: SafeCast.toUint32(record.claims.length),
            best: record.ranking.best(),
            index: record.index
        });
    }

    /// @inheritdoc IHoldout
    function claimsOf(uint256 projectId, uint32 first, uint32 count) external view returns (Claim[] memory page) {
        if (first == 0) revert UnknownClaim(projectId, first);
        Claim[] storage claims = _records[projectId].claims;
        page = new Claim[](Math.min(count, Math.saturatingSub(claims.length, first - 1)));
        for (uint256 i = 0; i < page.length; ++i) {
            page[i] = claims[first - 1 + i];
        }
    }

    /// @inheritdoc IHoldout
    function entryOf(uint256 projectId, address author, bytes32 commitment)
        external
        view
        returns (uint40 registeredAt, uint32 number)
    {
        Entry storage entry = _records[projectId].entries[author][commitment];
        return (entry.registeredAt, entry.claim);
    }

    /// @inheritdoc IHoldout
    function periods() external view returns (uint40 releaseDelay, uint40 claimTime, uint40 turnTime) {
        return (_releaseDelay, _claimTime, _turnTime);
    }

    function _requirePhase(uint256 projectId, Phase expected) private view returns (Record storage) {
        Phase phase = _phaseOf(projectId);
        if (phase != expected) revert WrongPhase(phase);
        return _records[projectId];
    }

    function _phaseOf(uint256 projectId) private view returns (Phase) {
        Record storage record = _records[projectId];
        if (record.deadline == 0) return Phase.NONE;
        if (record.isWon) return Phase.WON;
        if (record.index != 0) return Phase.VERIFICATION;
        if (_hasEnded(market.getProject(projectId))) return Phase.NO_WINNER;
        if (block.timestamp < record.deadline) return Phase.REGISTRATION;
        if (record.claimsUntil == 0) return Phase.AWAITING_TEST_SET;
        if (block.timestamp < record.claimsUntil) return Phase.CLAIMS;
        return record.ranking.best() == 0 ? Phase.NO_WINNER : Phase.TURN;
    }

    /// @dev Return whether the project has permanently stopped accepting submissions.
    function _hasEnded(Project memory project) private view returns (bool) {
        bool isLive = project.status == ProjectStatus.BASELINE || project.status == ProjectStatus.OPEN;
        return !isLive || block.number >= project.openUntil;
    }

    /// @dev Return the end of the current turn. Nobody can enter during a pause, so the turn restarts when a pause
    ///      ends.
    function _turnUntil(Record storage record) private view returns (uint40) {
        return SafeCast.toUint40(Math.max(record.turnFrom, administration.pausedUntil()) + _turnTime);
    }

    function _tokenOf(uint256 projectId) private view returns (address token) {
        // slither-disable-next-line unused-return The fee is not needed.
        (token,) = market.feeOf(projectId);
    }

    function _now() private view returns (uint40) {
        return SafeCast.toUint40(block.timestamp);
    }
}
