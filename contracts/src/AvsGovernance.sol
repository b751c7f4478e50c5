// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {ReentrancyGuardTransient} from "@openzeppelin/contracts/utils/ReentrancyGuardTransient.sol";
import {EIP712} from "@openzeppelin/contracts/utils/cryptography/EIP712.sol";

import {IAdministration} from "./interfaces/IAdministration.sol";
import {IAttestationCenter} from "./interfaces/IAttestationCenter.sol";
import {IAvsGovernance} from "./interfaces/IAvsGovernance.sol";
import {IAvsGovernanceLogic} from "./interfaces/IAvsGovernanceLogic.sol";
import {IDepositStop} from "./interfaces/IDepositStop.sol";
import {IStakeSource} from "./interfaces/IStakeSource.sol";
import {MAX_TASK_BLOCKS} from "./libraries/tasks/Attempts.sol";
import {Backings} from "./libraries/operators/Backings.sol";
import {Bits} from "./libraries/Bits.sol";
import {Cases} from "./libraries/operators/Cases.sol";
import {Digests} from "./libraries/Digests.sol";
import {Hooks} from "./libraries/operators/Hooks.sol";
import {OperatorSet} from "./libraries/operators/OperatorSet.sol";
import {Operators} from "./libraries/operators/Operators.sol";
import {Registrations} from "./libraries/operators/Registrations.sol";
import {Roles} from "./libraries/Roles.sol";
import {SealedSets} from "./libraries/operators/SealedSets.sol";
import {StakeCredits} from "./libraries/operators/StakeCredits.sol";
import {Tokens} from "./libraries/Tokens.sol";
import {Backing, Offence, Operator, OperatorStatus, Registration, SealedSet} from "./types/Types.sol";

/// @title The operator registry: registration, stake, slashing, and the sealed operator sets that tasks use.
/// @dev The contract's balance equals the stakes in all slots, plus the credits and the pot of slashed stake. Each
///      signing address and BLS key can be registered only once, so an entry in an old set always identifies one
///      operator. `Operators` has a diagram of an operator's states.
contract AvsGovernance is IAvsGovernance, EIP712, ReentrancyGuardTransient {
    using Backings for Backings.State;
    using Bits for uint128;
    using Cases for Cases.State;
    using Hooks for IAvsGovernanceLogic;
    using Operators for Operators.State;
    using Registrations for Operators.State;
    using SealedSets for SealedSets.State;
    using StakeCredits for StakeCredits.State;

    IAdministration public immutable administration;
    IAttestationCenter public immutable attestationCenter;
    address public immutable stakeToken; // zero for ETH
    uint96 public immutable minStake;
    uint64 public immutable epochBlocks;
    uint64 public immutable unbondingBlocks;
    uint64 public immutable activationDelay;

    Operators.State private _operators;
    SealedSets.State private _sets;
    Cases.State private _cases;
    StakeCredits.State private _credits;
    bool public isRegistrationOpen;
    bool public areDepositsStopped;
    IAvsGovernanceLogic public logic;
    mapping(address owner => bool) public isAdmitted;
    mapping(address owner => bool) private _isFounder; // until it registers or is expelled

    modifier onlyRole(bytes32 role) {
        administration.requireRole(role, msg.sender);
        _;
    }

    modifier onlyCenter() {
        if (msg.sender != address(attestationCenter)) revert NotAttestationCenter(msg.sender);
        _;
    }

    modifier onlyOwnerOf(address operator) {
        if (_operators.records[operator].owner != msg.sender) revert NotOperatorOwner(msg.sender);
        _;
    }

    /// @dev `attestationCenter_` need not be deployed yet. `founders` are the owners that are admitted from the start.
    constructor(
        IAdministration administration_,
        IAttestationCenter attestationCenter_,
        // slither-disable-next-line missing-zero-check Zero means ETH.
        address stakeToken_,
        Limits memory limits,
        bool isRegistrationOpen_,
        address[] memory founders
    ) EIP712(Digests.DOMAIN_NAME, Digests.DOMAIN_VERSION) {
        // Otherwise a sealed set could have a total stake of zero.
        if (limits.minStake == 0) revert StakeTooSmall(0, 1);
        uint256 leastUnbonding = 2 * MAX_TASK_BLOCKS;
        if (limits.unbondingBlocks < leastUnbonding) revert UnbondingTooShort(limits.unbondingBlocks, leastUnbonding);
        administration = administration_;
        attestationCenter = attestationCenter_;
        stakeToken = stakeToken_;
        minStake = limits.minStake;
        epochBlocks = limits.epochBlocks;
        unbondingBlocks = limits.unbondingBlocks;
        activationDelay = limits.activationDelay;
        isRegistrationOpen = isRegistrationOpen_;
        for (uint256 i = 0; i < founders.length; ++i) {
            _isFounder[founders[i]] = true;
            _admit(founders[i]);
        }
    }

    // ---- operator owners

    /// @inheritdoc IAvsGovernance
    // slither-disable-next-line reentrancy-benign The guard is held, and `_enter` reads its state after the hook.
    function registerOperator(Registration calldata registration) external payable nonReentrant returns (uint8 slot) {
        administration.requireRunning();
        if (areDepositsStopped) revert DepositsStopped();
        address operator = registration.signingKey;
        if (operator == address(0) || registration.rewardsReceiver == address(0)) revert ZeroAddress();
        if (registration.stake < minStake) revert StakeTooSmall(registration.stake, minStake);
        _useAdmission();
        _operators.take(registration, _domainSeparatorV4(), attestationCenter);
        logic.beforeRegistered(operator, msg.sender, registration.stake);
        slot = _enter(registration);
        Tokens.collect(stakeToken, registration.stake);
        logic.afterRegistered(operator, msg.sender, registration.stake);
    }

    /// @inheritdoc IAvsGovernance
    function increaseStake(address operator, uint96 amount) external payable nonReentrant {
        if (areDepositsStopped) revert DepositsStopped();
        _operators.requireIn(operator);
        uint96 stake = _operators.increase(operator, amount, activationDelay);
        emit OperatorStakeIncreased(operator, amount, stake);
        Tokens.collect(stakeToken, amount);
    }

    /// @inheritdoc IAvsGovernance
    function backOperator(address operator) external onlyOwnerOf(operator) {
        _operators.requireIn(operator);
        _operators.backings.back(_operators.records[operator].slot);
        emit OperatorBacked(operator, msg.sender);
    }

    /// @inheritdoc IAvsGovernance
    function rotateSigningKey(address operator, address signingKey, bytes calldata blsKey, bytes calldata consent)
        external
        nonReentrant
        onlyOwnerOf(operator)
    {
        _operators.requireIn(operator);
        bytes32 keyHash = _operators.requireKey(operator, blsKey);
        _operators.requireConsent(signingKey, keyHash, consent, _domainSeparatorV4());
        _operators.rotate(operator, signingKey);
        emit SigningKeyRotated(operator, signingKey);
    }

    /// @inheritdoc IAvsGovernance
    function setRewardsReceiver(address operator, address receiver) external onlyOwnerOf(operator) {
        if (receiver == address(0)) revert ZeroAddress();
        _operators.receivers[operator] = receiver;
        emit RewardsReceiverChanged(operator, receiver);
    }

    /// @inheritdoc IAvsGovernance
    function transferOwner(address operator, address newOwner) external onlyOwnerOf(operator) {
        _operators.offeredTo[operator] = newOwner;
        emit OperatorOwnerOffered(operator, newOwner);
    }

    /// @inheritdoc IAvsGovernance
    function acceptOwner(address operator) external {
        _operators.acceptOwner(operator);
        emit OperatorOwnerChanged(operator, msg.sender);
    }

    /// @inheritdoc IAvsGovernance
    function deregisterOperator(address operator) external nonReentrant onlyOwnerOf(operator) {
        _operators.requireIn(operator);
        _leave(operator, OperatorStatus.EXITING);
        emit OperatorDeregistered(operator);
        logic.afterLeft(operator);
    }

    /// @inheritdoc IAvsGovernance
    function unjail(address operator) external nonReentrant onlyOwnerOf(operator) {
        uint40 activeFrom = _operators.rejoin(operator, activationDelay, minStake);
        emit OperatorUnjailed(operator, activeFrom);
    }

    /// @inheritdoc IAvsGovernance
    function completeDeregistration(address operator, address to) external nonReentrant onlyOwnerOf(operator) {
        if (to == address(0)) revert ZeroAddress();
        uint96 stake = _exit(operator, to);
        Tokens.pay(stakeToken, to, stake);
    }

    // ---- anyone

    /// @inheritdoc IAvsGovernance
    function releaseSlot(address operator) external nonReentrant {
        address owner = _operators.records[operator].owner;
        _credits.credit(owner, _exit(operator, owner));
    }

    /// @inheritdoc IAvsGovernance
    function readBacking(address operator) external nonReentrant returns (uint96 votes) {
        _operators.requireIn(operator);
        uint8 slot = _operators.records[operator].slot;
        uint96 before = _operators.backings.backings[slot].votes;
        votes = _operators.backings.read(slot, activationDelay);
        if (votes < before) _sets.noteLoss(slot, uint256(_operators.entries[slot].stake) + votes);
        emit BackingRead(operator, votes);
    }

    /// @inheritdoc IAvsGovernance
    function slashBacking(address operator, bytes32 caseId) external nonReentrant {
        _operators.backings.collect(operator, caseId);
    }

    /// @inheritdoc IAvsGovernance
    function sealOperatorSet() external nonReentrant returns (uint32 version) {
        version = _sets.seal(_operators, epochBlocks, activationDelay);
        logic.afterSealed(version);
    }

    /// @inheritdoc IAvsGovernance
    function withdraw(address to) external nonReentrant returns (uint256 amount) {
        return _payOut(msg.sender, to);
    }

    /// @inheritdoc IAvsGovernance
    function withdrawFor(address account) external nonReentrant returns (uint256 amount) {
        return _payOut(account, account);
    }

    // ---- AttestationCenter

    /// @inheritdoc IAvsGovernance
    function slash(address signer, uint16 bps, bytes32 caseId, bool isJailed)
        external
        onlyCenter
        nonReentrant
        returns (uint96 amount)
    {
        address operator = _operators.idOf(signer);
        if (!_operators.isSeated(operator) || !_cases.open(caseId, _operators.records[operator].slot)) return 0;
        amount = _slash(operator, bps, 0, caseId);
        _jailIfDue(operator, isJailed);
    }

    /// @inheritdoc IAvsGovernance
    function slashPerformer(address signer, uint16 bps, bytes32 caseId)
        external
        onlyCenter
        nonReentrant
        returns (uint96 amount)
    {
        address operator = _operators.idOf(signer);
        if (bps != 0 && _openCase(operator, caseId, Cases.Kind.REJECTION)) amount = _slash(operator, bps, 0, caseId);
    }

    /// @inheritdoc IAvsGovernance
    function slashAll(Offence calldata offence, address treasury)
        external
        onlyCenter
        nonReentrant
        returns (uint96 amount)
    {
        if (offence.bps == 0) return 0;
        Cases.Kind kind = offence.isRuling ? Cases.Kind.RULING : Cases.Kind.CONFLICT;
        // Each offender pays this on top of its slash, and the informer receives it only once. Reporting one's own
        // offence therefore recovers none of the slash.
        uint96 reward = informerReward();
        address set = OperatorSet.addressOf(address(this), offence.setVersion);
        for (uint128 slots = offence.slots; slots != 0;) {
            uint8 slot = slots.lowest();
            slots ^= Bits.only(slot);
            // slither-disable-next-line unused-return The slash applies to the current stake, not the sealed one.
            (address signer,) = OperatorSet.entryIn(set, slot);
            address operator = _operators.idOf(signer);
            if (offence.informer == signer || offence.informer == _operators.records[operator].owner) reward = 0;
            if (!_openCase(operator, offence.caseId, kind)) continue;
            amount += _slash(operator, offence.bps, informerReward(), offence.caseId);
            _jailIfDue(operator, false);
        }
        if (reward > amount) reward = amount;
        if (reward != 0) _credits.creditFromPot(offence.informer, reward);
        if (amount != reward) _credits.creditFromPot(treasury, amount - reward);
    }

    /// @inheritdoc IAvsGovernance
    function payFromPot(address account, uint96 amount) external onlyCenter {
        _credits.creditFromPot(account, amount);
    }

    // ---- roles

    /// @inheritdoc IAvsGovernance
    function admit(address owner) external onlyRole(Roles.ADMISSION) {
        _admit(owner);
    }

    /// @inheritdoc IAvsGovernance
    function expel(address owner) external onlyRole(Roles.ADMISSION) {
        isAdmitted[owner] = false;
        _isFounder[owner] = false;
        emit OperatorExpelled(owner);
    }

    /// @inheritdoc IAvsGovernance
    function setRegistrationOpen(bool isOpen) external onlyRole(Roles.ADMISSION) {
        isRegistrationOpen = isOpen;
        emit RegistrationOpened(isOpen);
    }

    /// @inheritdoc IAvsGovernance
    function eject(address operator) external nonReentrant onlyRole(Roles.ADMISSION) {
        _operators.requireIn(operator);
        _leave(operator, OperatorStatus.EJECTED);
        emit OperatorEjected(operator);
        logic.afterLeft(operator);
    }

    /// @inheritdoc IAvsGovernance
    function setLogic(IAvsGovernanceLogic next) external onlyRole(Roles.PARAMETERS) {
        logic = next;
        emit LogicChanged(address(next));
    }

    /// @inheritdoc IAvsGovernance
    function setStakeSource(IStakeSource next) external onlyRole(Roles.PARAMETERS) {
        _operators.backings.source = next;
        emit StakeSourceChanged(address(next));
    }

    /// @inheritdoc IDepositStop
    function setDepositsStopped(bool isStopped) external onlyRole(Roles.GUARDIAN) {
        areDepositsStopped = isStopped;
        emit DepositsStoppedChanged(isStopped);
    }

    // ---- private helpers

    function _admit(address owner) private {
        isAdmitted[owner] = true;
        emit OperatorAdmitted(owner);
    }

    /// @dev The activation delay gives users notice of new voting power. No project is open before the first settlement,
    ///      so founders skip the delay until then.
    function _enter(Registration calldata registration) private returns (uint8 slot) {
        uint40 settlements = uint40(attestationCenter.settlementCount());
        uint64 delay = activationDelay;
        if (settlements == 0 && _isFounder[msg.sender]) {
            _isFounder[msg.sender] = false;
            _sets.isDue = true;
            delay = 0;
        }
        return _operators.enter(registration, delay, settlements);
    }

    function _useAdmission() private {
        if (isRegistrationOpen) return;
        if (!isAdmitted[msg.sender]) revert NotAdmitted(msg.sender);
        isAdmitted[msg.sender] = false;
    }

    function _leave(address operator, OperatorStatus status) private {
        _operators.depart(operator, status, _sets.latest);
        _sets.isDue = true;
    }

    /// @dev Return whether the operator may be slashed in this case, and count it towards the limits if so.
    function _openCase(address operator, bytes32 caseId, Cases.Kind kind) private returns (bool) {
        if (!_operators.isSeated(operator)) return false;
        uint8 slot = _operators.records[operator].slot;
        // An operator that is still in the latest set can vote on new tasks, so it has not left yet.
        bool hasLeft = _operators.isLeaving(operator) && _operators.lastVersionOf(operator) != _sets.latest;
        return _cases.openLimited(caseId, slot, kind, hasLeft, epochBlocks);
    }

    /// @dev Move `bps` of the operator's stake, plus the fixed amount `extra`, to the pot.
    function _slash(address operator, uint16 bps, uint96 extra, bytes32 caseId) private returns (uint96 amount) {
        _operators.backings.owe(operator, _operators.records[operator].slot, bps, caseId);
        uint96 stake;
        (amount, stake) = _operators.cut(operator, bps, extra);
        _credits.pot += amount;
        emit OperatorSlashed(operator, caseId, amount, stake);
    }

    /// @dev Jail an active operator if `isForced` is set or its stake is below the minimum. This calls no hook, because
    ///      one ruling can jail 128 operators and must fit into a transaction.
    function _jailIfDue(address operator, bool isForced) private {
        uint96 stake = _operators.entries[_operators.records[operator].slot].stake;
        if (_operators.isActive(operator) && (isForced || stake < minStake)) {
            _leave(operator, OperatorStatus.JAILED);
            emit OperatorJailed(operator);
        }
    }

    function _exit(address operator, address to) private returns (uint96 stake) {
        uint64 untilBlock = _sets.unbondedAt(_operators.lastVersionOf(operator), unbondingBlocks);
        stake = _operators.exit(operator, untilBlock);
        _cases.clear(_operators.records[operator].slot);
        emit OperatorExited(operator, to, stake);
    }

    function _payOut(address account, address to) private returns (uint256 amount) {
        amount = _credits.take(account, to);
        Tokens.pay(stakeToken, to, amount);
    }

    // ---- views

    /// @inheritdoc IAvsGovernance
    function informerReward() public view returns (uint96) {
        return minStake / 100;
    }

    /// @inheritdoc IAvsGovernance
    function sealedSet(uint32 version) external view returns (SealedSet memory) {
        return SealedSets.get(version);
    }

    /// @inheritdoc IAvsGovernance
    function getOperator(address operator) external view returns (Operator memory) {
        return _operators.view_(operator);
    }

    /// @inheritdoc IAvsGovernance
    function operatorAt(uint8 slot) external view returns (address) {
        return _operators.idOf(_operators.entries[slot].operator);
    }

    /// @inheritdoc IAvsGovernance
    function operatorOf(address signingKey) external view returns (address) {
        return _operators.idOf(signingKey);
    }

    /// @inheritdoc IAvsGovernance
    function rewardsReceiverOf(address signingKey) external view returns (address) {
        return _operators.receiverOf(_operators.idOf(signingKey));
    }

    /// @inheritdoc IAvsGovernance
    function stakeSource() external view returns (IStakeSource) {
        return _operators.backings.source;
    }

    /// @inheritdoc IAvsGovernance
    function backings() external view returns (Backing[] memory) {
        return _operators.backings.list();
    }

    /// @inheritdoc IAvsGovernance
    function latestVersion() external view returns (uint32) {
        return _sets.latest;
    }

    /// @inheritdoc IAvsGovernance
    function creditOf(address account) external view returns (uint256) {
        return _credits.creditOf[account];
    }

    /// @inheritdoc IAvsGovernance
    function pot() external view returns (uint256) {
        return _credits.pot;
    }
}
