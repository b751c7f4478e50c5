// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IERC20Metadata} from "@openzeppelin/contracts/token/ERC20/extensions/IERC20Metadata.sol";
import {Create2} from "@openzeppelin/contracts/utils/Create2.sol";
import {ReentrancyGuardTransient} from "@openzeppelin/contracts/utils/ReentrancyGuardTransient.sol";
import {Strings} from "@openzeppelin/contracts/utils/Strings.sol";
import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {FeeVault} from "./FeeVault.sol";
import {IAvsGovernance} from "./interfaces/IAvsGovernance.sol";
import {
    EigenSet,
    IAllocationManager,
    IRewardsCoordinator,
    IStrategy,
    IStrategyManager,
    IWrappedEther
} from "./interfaces/IEigenLayer.sol";
import {IStakeSource} from "./interfaces/IStakeSource.sol";
import {DelegatorRewards} from "./libraries/operators/DelegatorRewards.sol";
import {Roles} from "./libraries/Roles.sol";
import {Tokens} from "./libraries/Tokens.sol";
import {Backing} from "./types/Types.sol";

/// @title Lets stake that is restaked in EigenLayer vote in AvsGovernance, and slashes and rewards it there.
/// @dev In EigenLayer this contract is the AVS itself, and so its own registrar and slasher. It appoints no admin in
///      EigenLayer's PermissionController: nobody can replace the slasher, the strategy or the recipient of slashed
///      tokens.
contract EigenLayerAdapter is IStakeSource, ReentrancyGuardTransient {
    /// Without `rewardsCoordinator`, fees cannot be forwarded, and without `weth`, fees in ETH cannot.
    struct Options {
        IRewardsCoordinator rewardsCoordinator;
        address weth;
        bool allowsShortDelays; // on a test network: stake may leave EigenLayer before it can be slashed
    }

    uint32 public constant OPERATOR_SET_ID = 0;
    uint256 private constant FRACTION_PER_BPS = 1e14; // EigenLayer's fractions have 18 decimals
    uint256 private constant SEPOLIA = 11_155_111;
    uint256 private constant HOODI = 560_048;
    uint256 private constant LOCAL_CHAIN = 31_337;

    IAvsGovernance public immutable governance;
    IAllocationManager public immutable allocationManager;
    IStrategyManager public immutable strategyManager;
    IStrategy public immutable strategy;
    address public immutable recipient;
    IRewardsCoordinator public immutable rewardsCoordinator;
    address public immutable weth;
    bool public immutable allowsShortDelays;

    /// When an account joined the operator set; 0 if it is not a member.
    mapping(address account => uint256) public joinedAt;

    /// `shares` are the strategy's. `slashId` is 0 if the account had left and could no longer be slashed.
    event RestakeSlashed(address indexed account, bytes32 indexed caseId, uint256 slashId, uint256 shares);
    /// `token` is the one in the vault, so it is zero for ETH that was submitted as WETH.
    event FeesForwarded(address indexed account, address indexed token, uint256 amount);

    error NotGovernance(address caller);
    error NotAllocationManager(address caller);
    /// The account must first call `AvsGovernance.backOperator`.
    error BacksNoOperator(address account);
    error StillBacksOperator(address account);
    error WrongOperatorSets();
    /// The account is not a member, or the adapter was deployed without the contracts that this token needs.
    error CannotForward();
    /// A member's fees can only be forwarded.
    error CanForward();
    error NotTestNetwork(uint256 chainId);
    /// Stake could leave EigenLayer within `delayBlocks`, while its votes can be punished for `neededBlocks`.
    error ExitDelayTooShort(uint256 delayBlocks, uint256 neededBlocks);
    /// The strategy's token is not counted in the same unit as the stake in AvsGovernance.
    error WrongStrategyToken(address token);

    /// @notice Register as an AVS, and create its operator set.
    /// @dev If AvsGovernance is staked in ETH, the deployer vouches that one of the strategy's tokens is worth one ETH.
    constructor(
        IAvsGovernance governance_,
        IAllocationManager allocationManager_,
        IStrategy strategy_,
        // slither-disable-next-line missing-zero-check EigenLayer rejects zero.
        address recipient_,
        string memory metadataURI,
        Options memory options
    ) {
        _requireSafeDelays(governance_, allocationManager_, options.allowsShortDelays);
        _requireSameUnit(strategy_.underlyingToken(), governance_.stakeToken());

        governance = governance_;
        allocationManager = allocationManager_;
        strategyManager = allocationManager_.delegation().strategyManager();
        strategy = strategy_;
        recipient = recipient_;
        rewardsCoordinator = options.rewardsCoordinator;
        weth = options.weth;
        allowsShortDelays = options.allowsShortDelays;

        IAllocationManager.NewSet[] memory sets = new IAllocationManager.NewSet[](1);
        sets[0] = IAllocationManager.NewSet(OPERATOR_SET_ID, _asList(address(strategy_)), address(this));
        allocationManager_.updateAVSMetadataURI(address(this), metadataURI);
        allocationManager_.createRedistributingOperatorSets(address(this), sets, _asList(recipient_));
        // EigenLayer refunds to the AVS the part of a reward that nobody has earned.
        if (address(options.rewardsCoordinator) != address(0)) options.rewardsCoordinator.setClaimerFor(recipient_);
    }

    /// @dev Accepts the ETH of a vault, which is wrapped at once.
    receive() external payable {
        if (!_reentrancyGuardEntered()) revert CannotForward();
    }

    /// @notice Change the AVS metadata that EigenLayer's apps show. Needs the PARAMETERS role.
    function updateMetadataURI(string calldata metadataURI) external {
        governance.administration().requireRole(Roles.PARAMETERS, msg.sender);
        allocationManager.updateAVSMetadataURI(address(this), metadataURI);
    }

    // ---- stake source

    /// @inheritdoc IStakeSource
    /// @dev In the strategy's token, rounded down. Stake stops counting as soon as its exit begins, by a deregistration,
    ///      a deallocation or a withdrawal. Keepers then have all of EigenLayer's delay to read it.
    function stakeOf(address account) external view returns (uint96) {
        if (!allocationManager.isMemberOfOperatorSet(account, _set())) return 0;
        uint256 shares = allocationManager.getMinimumSlashableStake(
            _set(), _asList(account), _asList(address(strategy)), type(uint32).max
        )[0][0];
        return SafeCast.toUint96(Math.min(strategy.sharesToUnderlyingView(shares), type(uint96).max));
    }

    /// @inheritdoc IStakeSource
    /// @dev Reverts while EigenLayer is paused, so that the slash stays pending. If the account can no longer be
    ///      slashed, it succeeds and takes nothing: otherwise the slash would hit whoever delegates to it years later.
    function slash(address account, uint16 bps, bytes32 caseId) external {
        if (msg.sender != address(governance)) revert NotGovernance(msg.sender);
        (uint256 slashId, uint256 shares) = (0, 0);
        if (bps != 0 && allocationManager.isOperatorSlashable(account, _set())) {
            (slashId, shares) = _slash(account, bps, caseId);
        }
        // slither-disable-next-line reentrancy-events The slash's id is known only after the call.
        emit RestakeSlashed(account, caseId, slashId, shares);
    }

    // ---- rewards

    /// @notice Return the rewards receiver with which an operator shares its fees with the delegators of `account`.
    function vaultOf(address account) public view returns (address) {
        return Create2.computeAddress(bytes32(uint256(uint160(account))), keccak256(type(FeeVault).creationCode));
    }

    /// @notice Submit the vault's balance of a token to EigenLayer, as a reward for `account` and its delegators.
    ///         Anyone may call.
    function forwardFees(address account, address token) external nonReentrant returns (uint256 amount) {
        if (!_canForward(account, token)) revert CannotForward();
        amount = FeeVault(payable(vaultOf(account))).empty(token, address(this));
        // slither-disable-next-line arbitrary-send-eth `weth` is fixed at deployment.
        if (token == Tokens.COIN) IWrappedEther(weth).deposit{value: amount}();
        DelegatorRewards.submit(
            rewardsCoordinator,
            _set(),
            address(strategy),
            token == Tokens.COIN ? weth : token,
            IRewardsCoordinator.Reward(account, amount),
            joinedAt[account]
        );
        emit FeesForwarded(account, token, amount);
    }

    /// @notice Pay the caller the fees in its vault that cannot be forwarded, for example after it has left the set.
    function recoverFees(address token) external nonReentrant returns (uint256) {
        if (_canForward(msg.sender, token)) revert CanForward();
        return FeeVault(payable(vaultOf(msg.sender))).empty(token, msg.sender);
    }

    // ---- anyone

    /// @notice Remove a member whose operator has exited, so that it earns no rewards that are paid to the whole set.
    /// @dev Its stake stays slashable for EigenLayer's deallocation delay, so pending slashes still apply.
    function removeMember(address account) external {
        if (_backs(governance.backings(), account)) revert StillBacksOperator(account);
        allocationManager.deregisterFromOperatorSets(
            IAllocationManager.Removal(account, address(this), new uint32[](1))
        );
    }

    /// @notice Return a member that `removeMember` would remove, or zero if there is none.
    function idleMember() external view returns (address) {
        Backing[] memory backings = governance.backings();
        address[] memory members = allocationManager.getMembers(_set());
        for (uint256 i = 0; i < members.length; ++i) {
            if (!_backs(backings, members[i])) return members[i];
        }
        return address(0);
    }

    /// @notice Have EigenLayer pay the tokens of a slash to `recipient`.
    /// @dev A separate call, so that a token that blocks transfers cannot block a slash.
    function redistribute(uint256 slashId) external {
        // slither-disable-next-line unused-return EigenLayer's event has the amount.
        strategyManager.clearBurnOrRedistributableShares(_set(), slashId);
    }

    /// @notice Return the ids of the slashes whose tokens wait for `redistribute`.
    function pendingRedistributions() external view returns (uint256[] memory) {
        return strategyManager.getPendingSlashIds(_set());
    }

    // ---- EigenLayer's callbacks to a registrar

    /// @notice Admit an account only if it backs one of our operators, and create its vault.
    function registerOperator(address account, address avs, uint32[] calldata setIds, bytes calldata) external {
        _requireMembershipChange(setIds);
        if (avs != address(this) || !_backs(governance.backings(), account)) revert BacksNoOperator(account);
        joinedAt[account] = block.timestamp;
        if (vaultOf(account).code.length == 0) new FeeVault{salt: bytes32(uint256(uint160(account)))}();
    }

    /// @notice Let every operator leave. Its votes end with the next `AvsGovernance.readBacking`.
    function deregisterOperator(address account, address avs, uint32[] calldata setIds) external {
        _requireMembershipChange(setIds);
        if (avs == address(this)) delete joinedAt[account];
    }

    /// @notice Return whether this contract is the registrar of `avs`.
    function supportsAVS(address avs) external view returns (bool) {
        return avs == address(this);
    }

    function _slash(address account, uint16 bps, bytes32 caseId) private returns (uint256, uint256) {
        uint256[] memory fractions = new uint256[](1);
        fractions[0] = bps * FRACTION_PER_BPS;
        string memory description = Strings.toHexString(uint256(caseId), 32);
        (uint256 slashId, uint256[] memory shares) = allocationManager.slashOperator(
            address(this),
            IAllocationManager.Slash(account, OPERATOR_SET_ID, _asList(address(strategy)), fractions, description)
        );
        return (slashId, shares[0]);
    }

    /// @dev EigenLayer also calls the registrar for an empty list of sets, with which nobody joins or leaves.
    function _requireMembershipChange(uint32[] calldata setIds) private view {
        if (msg.sender != address(allocationManager)) revert NotAllocationManager(msg.sender);
        if (setIds.length != 1 || setIds[0] != OPERATOR_SET_ID) revert WrongOperatorSets();
    }

    function _requireSafeDelays(IAvsGovernance governance_, IAllocationManager manager, bool isWaived) private view {
        if (isWaived) {
            bool isTest = block.chainid == SEPOLIA || block.chainid == HOODI || block.chainid == LOCAL_CHAIN;
            if (!isTest) revert NotTestNetwork(block.chainid);
            return;
        }
        uint256 delay = Math.min(manager.DEALLOCATION_DELAY(), manager.delegation().minWithdrawalDelayBlocks());
        uint256 needed = governance_.unbondingBlocks() + governance_.epochBlocks();
        if (delay < needed) revert ExitDelayTooShort(delay, needed);
    }

    function _requireSameUnit(address token, address stakeToken) private view {
        bool isSameUnit = stakeToken == Tokens.COIN ? IERC20Metadata(token).decimals() == 18 : token == stakeToken;
        if (!isSameUnit) revert WrongStrategyToken(token);
    }

    function _canForward(address account, address token) private view returns (bool) {
        if (joinedAt[account] == 0 || address(rewardsCoordinator) == address(0)) return false;
        return token != Tokens.COIN || weth != address(0);
    }

    function _backs(Backing[] memory backings, address account) private pure returns (bool) {
        for (uint256 slot = 0; slot < backings.length; ++slot) {
            if (backings[slot].account == account) return true;
        }
        return false;
    }

    function _set() private view returns (EigenSet memory) {
        return EigenSet(address(this), OPERATOR_SET_ID);
    }

    function _asList(address item) private pure returns (address[] memory list) {
        list = new address[](1);
        list[0] = item;
    }
}
