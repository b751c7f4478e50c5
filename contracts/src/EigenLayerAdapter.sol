// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IERC20Metadata} from "@openzeppelin/contracts/token/ERC20/extensions/IERC20Metadata.sol";
import {Strings} from "@openzeppelin/contracts/utils/Strings.sol";
import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {IAvsGovernance} from "./interfaces/IAvsGovernance.sol";
import {
    EigenSet,
    IAllocationManager,
    IDelegationManager,
    IStrategy,
    IStrategyManager
} from "./interfaces/IEigenLayer.sol";
import {IStakeSource} from "./interfaces/IStakeSource.sol";

/// @title Lets stake that is restaked in EigenLayer vote in AvsGovernance, and slashes it there.
/// @dev In EigenLayer this contract is the AVS itself, and so its own registrar and slasher. It has no owner and no
///      storage: nobody can replace the slasher, the strategy or the recipient of slashed tokens.
contract EigenLayerAdapter is IStakeSource {
    uint32 public constant OPERATOR_SET_ID = 0;
    uint256 private constant FRACTION_PER_BPS = 1e14; // EigenLayer's fractions have 18 decimals

    IAvsGovernance public immutable governance;
    IAllocationManager public immutable allocationManager;
    IStrategyManager public immutable strategyManager;
    IStrategy public immutable strategy;
    address public immutable recipient;

    /// `shares` are the strategy's. `slashId` is 0 if the account had left and could no longer be slashed.
    event RestakeSlashed(address indexed account, bytes32 indexed caseId, uint256 slashId, uint256 shares);

    error NotGovernance(address caller);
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
        string memory metadataURI
    ) {
        IDelegationManager delegation = allocationManager_.delegation();
        uint256 delay = Math.min(allocationManager_.DEALLOCATION_DELAY(), delegation.minWithdrawalDelayBlocks());
        uint256 needed = governance_.unbondingBlocks() + governance_.epochBlocks();
        if (delay < needed) revert ExitDelayTooShort(delay, needed);
        (address token, address stakeToken) = (strategy_.underlyingToken(), governance_.stakeToken());
        bool isSameUnit = stakeToken == address(0) ? IERC20Metadata(token).decimals() == 18 : token == stakeToken;
        if (!isSameUnit) revert WrongStrategyToken(token);

        governance = governance_;
        allocationManager = allocationManager_;
        strategyManager = delegation.strategyManager();
        strategy = strategy_;
        recipient = recipient_;

        IAllocationManager.NewSet[] memory sets = new IAllocationManager.NewSet[](1);
        sets[0] = IAllocationManager.NewSet(OPERATOR_SET_ID, _asList(address(strategy_)), address(this));
        allocationManager_.updateAVSMetadataURI(address(this), metadataURI);
        allocationManager_.createRedistributingOperatorSets(address(this), sets, _asList(recipient_));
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

    // ---- anyone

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

    // solhint-disable no-empty-blocks

    /// @notice Admit every operator. Membership alone gives no votes: AvsGovernance decides whom it admits.
    function registerOperator(address, address, uint32[] calldata, bytes calldata) external pure {}

    /// @notice Let every operator leave. Its votes end with the next `AvsGovernance.readBacking`.
    function deregisterOperator(address, address, uint32[] calldata) external pure {}

    // solhint-enable no-empty-blocks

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

    function _set() private view returns (EigenSet memory) {
        return EigenSet(address(this), OPERATOR_SET_ID);
    }

    function _asList(address item) private pure returns (address[] memory list) {
        list = new address[](1);
        list[0] = item;
    }
}
