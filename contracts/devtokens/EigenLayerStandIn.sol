// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IERC20} from "@openzeppelin/contracts/token/ERC20/IERC20.sol";
import {SafeERC20} from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";
import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {EigenSet, IAllocationManager} from "../src/interfaces/IEigenLayer.sol";

interface IRegistrar {
    function registerOperator(address operator, address avs, uint32[] calldata setIds, bytes calldata data) external;
    function deregisterOperator(address operator, address avs, uint32[] calldata setIds) external;
}

/// @title A small model of EigenLayer for tests: its three managers and one strategy, all at one address.
/// @dev `test/integration/EigenLayer.t.sol` runs on this and on a real deployment. Each AVS has one operator set here,
///      operators stake only for themselves, and a queued withdrawal is neither slashed nor ever paid. Anyone can pause.
contract EigenLayerStandIn {
    using SafeCast for *;

    struct Allocation {
        uint64 magnitude;
        int128 pendingDiff;
        uint32 effectBlock;
    }

    struct AllocationChange {
        EigenSet set;
        address[] strategies;
        uint64[] magnitudes;
    }

    struct Joining {
        address avs;
        uint32[] setIds;
        bytes data;
    }

    struct Leaving {
        address operator;
        address avs;
        uint32[] setIds;
    }

    struct Withdrawal {
        address[] strategies;
        uint256[] shares;
        address unused;
    }

    struct Account {
        uint256 shares;
        uint64 maxMagnitude; // 1e18 at first; slashes lower it
        uint32 allocationDelay;
        mapping(address avs => Allocation) allocations;
        mapping(address avs => uint256) slashableUntil; // MEMBER while it is registered
    }

    struct Avs {
        address slasher;
        address recipient;
        uint256[] unpaidShares; // of each slash; ids count from 1
    }

    uint32 public constant DEALLOCATION_DELAY = 100_800;
    uint256 private constant MEMBER = type(uint256).max;
    uint8 private constant ALLOCATING = 0; // bits of the pause flags
    uint8 private constant SLASHING = 1;
    uint8 private constant REGISTERING = 2;

    IERC20 public immutable underlyingToken;
    mapping(address => bool) public isOperator;
    mapping(address => Account) private _accounts;
    mapping(address => Avs) private _avses;
    address[] private _avsList;
    address[] private _operators;
    uint256 private _totalShares;
    uint256 private _pauseFlags;

    event AVSMetadataURIUpdated(address indexed avs, string metadataURI);

    error CurrentlyPaused();
    error NotMemberOfSet();
    error InsufficientMagnitude();
    error InvalidCaller();
    error InvalidOperator();
    error InvalidOperatorSet();
    error AlreadyMemberOfSet();
    error ModificationAlreadyPending();
    error OperatorNotSlashable();
    error SameMagnitude();
    error UninitializedAllocationDelay();

    modifier unlessPaused(uint8 flag) {
        if (paused(flag)) revert CurrentlyPaused();
        _;
    }

    constructor(IERC20 token) {
        underlyingToken = token;
    }

    function pause(uint256 flags) external {
        _pauseFlags = flags;
    }

    function unpause(uint256 flags) external {
        _pauseFlags = flags;
    }

    // ---- staking

    function registerAsOperator(address, uint32 allocationDelay, string calldata) external {
        isOperator[msg.sender] = true;
        _operators.push(msg.sender);
        _accounts[msg.sender].maxMagnitude = 1e18;
        _accounts[msg.sender].allocationDelay = allocationDelay;
    }

    function depositIntoStrategy(address, address, uint256 amount) external returns (uint256 shares) {
        shares = _totalShares == 0 ? amount : amount * _totalShares / underlyingToken.balanceOf(address(this));
        _accounts[msg.sender].shares += shares;
        _totalShares += shares;
        SafeERC20.safeTransferFrom(underlyingToken, msg.sender, address(this), amount);
    }

    function queueWithdrawals(Withdrawal[] calldata withdrawals) external returns (bytes32[] memory) {
        _accounts[msg.sender].shares -= withdrawals[0].shares[0];
        return new bytes32[](1);
    }

    // ---- operators

    function modifyAllocations(address operator, AllocationChange[] calldata changes)
        external
        unlessPaused(ALLOCATING)
    {
        if (msg.sender != operator) revert InvalidCaller();
        if (!isOperator[operator]) revert UninitializedAllocationDelay();
        (EigenSet calldata set, uint64 target) = (changes[0].set, changes[0].magnitudes[0]);
        Allocation memory allocation = getAllocation(operator, set, address(this));
        if (allocation.effectBlock != 0) revert ModificationAlreadyPending();
        if (target == allocation.magnitude) revert SameMagnitude();
        uint256 delay = _accounts[operator].allocationDelay;
        if (target < allocation.magnitude) delay = isOperatorSlashable(operator, set) ? DEALLOCATION_DELAY + 1 : 0;
        if (target > allocation.magnitude + getAllocatableMagnitude(operator, address(this))) {
            revert InsufficientMagnitude();
        }
        allocation.pendingDiff = (target.toInt256() - allocation.magnitude.toInt256()).toInt128();
        allocation.effectBlock = (block.number + delay).toUint32();
        _accounts[operator].allocations[set.avs] = allocation;
    }

    /// @dev As in EigenLayer, an empty list of sets changes no membership and still calls the registrar.
    function registerForOperatorSets(address operator, Joining calldata joining) external unlessPaused(REGISTERING) {
        if (msg.sender != operator) revert InvalidCaller();
        if (!isOperator[operator]) revert InvalidOperator();
        for (uint256 i = 0; i < joining.setIds.length; ++i) {
            if (joining.setIds[i] != 0) revert InvalidOperatorSet();
            if (isOperatorSlashable(operator, EigenSet(joining.avs, 0))) revert AlreadyMemberOfSet();
            _accounts[operator].slashableUntil[joining.avs] = MEMBER;
        }
        IRegistrar(joining.avs).registerOperator(operator, joining.avs, joining.setIds, joining.data);
    }

    function deregisterFromOperatorSets(Leaving calldata leaving) external unlessPaused(REGISTERING) {
        if (msg.sender != leaving.operator && msg.sender != leaving.avs) revert InvalidCaller();
        for (uint256 i = 0; i < leaving.setIds.length; ++i) {
            if (leaving.setIds[i] != 0) revert InvalidOperatorSet();
            if (_accounts[leaving.operator].slashableUntil[leaving.avs] != MEMBER) revert NotMemberOfSet();
            _accounts[leaving.operator].slashableUntil[leaving.avs] = block.number + DEALLOCATION_DELAY;
        }
        IRegistrar(leaving.avs).deregisterOperator(leaving.operator, leaving.avs, leaving.setIds);
    }

    // ---- AVSs

    function updateAVSMetadataURI(address avs, string calldata metadataURI) external {
        if (msg.sender != avs) revert InvalidCaller();
        emit AVSMetadataURIUpdated(avs, metadataURI);
    }

    function createRedistributingOperatorSets(
        address avs,
        IAllocationManager.NewSet[] calldata sets,
        address[] calldata recipients
    ) external {
        if (msg.sender != avs) revert InvalidCaller();
        (_avses[avs].slasher, _avses[avs].recipient) = (sets[0].slasher, recipients[0]);
        _avsList.push(avs);
    }

    function slashOperator(address avs, IAllocationManager.Slash calldata slash)
        external
        unlessPaused(SLASHING)
        returns (uint256 id, uint256[] memory shares)
    {
        if (msg.sender != _avses[avs].slasher) revert InvalidCaller();
        if (!isOperatorSlashable(slash.operator, EigenSet(avs, 0))) revert OperatorNotSlashable();
        shares = new uint256[](1);
        shares[0] = _slash(slash.operator, avs, slash.fractions[0]);
        _avses[avs].unpaidShares.push(shares[0]);
        id = _avses[avs].unpaidShares.length;
    }

    function clearBurnOrRedistributableShares(EigenSet calldata set, uint256 id)
        external
        returns (uint256[] memory amounts)
    {
        Avs storage avs = _avses[set.avs];
        amounts = new uint256[](1);
        amounts[0] = sharesToUnderlyingView(avs.unpaidShares[id - 1]);
        _totalShares -= avs.unpaidShares[id - 1];
        avs.unpaidShares[id - 1] = 0;
        SafeERC20.safeTransfer(underlyingToken, avs.recipient, amounts[0]);
    }

    function _slash(address operator, address avs, uint256 fraction) private returns (uint256 shares) {
        Account storage account = _accounts[operator];
        Allocation memory allocation = getAllocation(operator, EigenSet(avs, 0), address(this));
        uint64 taken = Math.ceilDiv(allocation.magnitude * fraction, 1e18).toUint64();
        if (taken == 0) return 0;
        shares = account.shares * taken / account.maxMagnitude;
        account.shares -= shares;
        account.maxMagnitude -= taken;
        allocation.magnitude -= taken;
        if (allocation.pendingDiff < 0) {
            uint256 leaving = int256(-allocation.pendingDiff).toUint256();
            allocation.pendingDiff += Math.ceilDiv(leaving * fraction, 1e18).toInt256().toInt128();
        }
        account.allocations[avs] = allocation;
    }

    // ---- views

    function delegation() external view returns (address) {
        return address(this);
    }

    function strategyManager() external view returns (address) {
        return address(this);
    }

    function minWithdrawalDelayBlocks() external pure returns (uint32) {
        return DEALLOCATION_DELAY;
    }

    function strategyIsWhitelistedForDeposit(address strategy) external view returns (bool) {
        return strategy == address(this);
    }

    function paused(uint8 flag) public view returns (bool) {
        return (_pauseFlags >> flag) & 1 == 1;
    }

    function sharesToUnderlyingView(uint256 shares) public view returns (uint256) {
        return _totalShares == 0 ? shares : shares * underlyingToken.balanceOf(address(this)) / _totalShares;
    }

    function operatorShares(address operator, address) external view returns (uint256) {
        return isOperator[operator] ? _accounts[operator].shares : 0;
    }

    function getAllocationDelay(address operator) external view returns (bool isSet, uint32 delay) {
        return (isOperator[operator], _accounts[operator].allocationDelay);
    }

    function getMaxMagnitude(address operator, address) public view returns (uint64) {
        return isOperator[operator] ? _accounts[operator].maxMagnitude : 1e18;
    }

    function getAllocatableMagnitude(address operator, address strategy) public view returns (uint64 free) {
        free = getMaxMagnitude(operator, strategy);
        for (uint256 i = 0; i < _avsList.length; ++i) {
            Allocation memory allocation = getAllocation(operator, EigenSet(_avsList[i], 0), strategy);
            free -= allocation.pendingDiff > 0 ? _targetOf(allocation) : allocation.magnitude;
        }
    }

    function getAllocation(address operator, EigenSet memory set, address) public view returns (Allocation memory) {
        Allocation memory stored = _accounts[operator].allocations[set.avs];
        return block.number < stored.effectBlock ? stored : Allocation(_targetOf(stored), 0, 0);
    }

    function isMemberOfOperatorSet(address operator, EigenSet calldata set) external view returns (bool) {
        return _accounts[operator].slashableUntil[set.avs] == MEMBER;
    }

    function getMembers(EigenSet calldata set) external view returns (address[] memory members) {
        members = new address[](_operators.length);
        uint256 count = 0;
        for (uint256 i = 0; i < _operators.length; ++i) {
            if (_accounts[_operators[i]].slashableUntil[set.avs] == MEMBER) members[count++] = _operators[i];
        }
        assembly ("memory-safe") {
            mstore(members, count)
        }
    }

    function isOperatorSlashable(address operator, EigenSet memory set) public view returns (bool) {
        return block.number <= _accounts[operator].slashableUntil[set.avs];
    }

    function getMinimumSlashableStake(
        EigenSet calldata set,
        address[] calldata operators,
        address[] calldata,
        uint32 untilBlock
    ) external view returns (uint256[][] memory shares) {
        shares = new uint256[][](1);
        shares[0] = new uint256[](1);
        Account storage account = _accounts[operators[0]];
        if (account.maxMagnitude == 0 || !isOperatorSlashable(operators[0], set)) return shares;
        Allocation memory allocation = getAllocation(operators[0], set, address(this));
        bool isFalling = allocation.pendingDiff < 0 && allocation.effectBlock <= untilBlock;
        shares[0][0] =
            account.shares * (isFalling ? _targetOf(allocation) : allocation.magnitude) / account.maxMagnitude;
    }

    function getPendingSlashIds(EigenSet calldata set) external view returns (uint256[] memory ids) {
        uint256[] storage unpaid = _avses[set.avs].unpaidShares;
        ids = new uint256[](unpaid.length);
        uint256 count = 0;
        for (uint256 i = 0; i < unpaid.length; ++i) {
            if (unpaid[i] != 0) ids[count++] = i + 1;
        }
        assembly ("memory-safe") {
            mstore(ids, count)
        }
    }

    function _targetOf(Allocation memory allocation) private pure returns (uint64) {
        return (allocation.magnitude.toInt256() + allocation.pendingDiff).toUint256().toUint64();
    }
}
