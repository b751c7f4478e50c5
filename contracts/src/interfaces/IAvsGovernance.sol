// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {Backing, Offence, Operator, Registration, SealedSet} from "../types/Types.sol";
import {IAdministration} from "./IAdministration.sol";
import {IAttestationCenter} from "./IAttestationCenter.sol";
import {IAvsGovernanceLogic} from "./IAvsGovernanceLogic.sol";
import {IDepositStop} from "./IDepositStop.sol";
import {IStakeSource} from "./IStakeSource.sol";

/// @title The operator registry: registration, stake, slashing, and the sealed operator sets that tasks use.
interface IAvsGovernance is IDepositStop {
    /// @dev Limits that are fixed at deployment.
    struct Limits {
        uint96 minStake;
        uint64 epochBlocks; // minimum interval between two seals, unless an operator has left
        uint64 unbondingBlocks; // from the first seal without an operator until its stake can be withdrawn
        uint64 activationDelay; // from a deposit until a sealed set can count it
    }

    // ---- operator owners

    /// @notice Register an operator. The caller becomes its owner, and only the owner can withdraw the stake.
    /// @dev Consumes the caller's admission, unless registration is open. If the stake is in ETH, msg.value must equal
    ///      `stake`. With an ERC-20 token, the amount received must equal it. Each BLS key and signing address can be
    ///      registered only once. Reverts during a pause, and if the hook rejects the registration.
    ///      Until the first task settles, a founder's first operator has no activation delay.
    function registerOperator(Registration calldata registration) external payable returns (uint8 slot);

    /// @notice Add to the stake of an ACTIVE or JAILED operator. Anyone may pay.
    /// @dev Like the initial stake, the deposit counts in sets that are sealed at least `activationDelay` later. If an
    ///      earlier deposit is still waiting, this one counts `activationDelay` after the earlier one does.
    function increaseStake(address operator, uint96 amount) external payable;

    /// @notice Count the caller's stake at the stake source towards this operator's voting power. Owner only. The
    ///         operator still needs the minimum stake in this contract.
    /// @dev The link is exclusive on both sides and lasts until the operator has exited. The account is therefore
    ///      liable for everything that the operator does, even after `acceptOwner`.
    function backOperator(address operator) external;

    /// @notice Replace the signing address, with effect from the next sealed set. Owner only.
    /// @param consent The new address's 65-byte ECDSA signature of `SigningConsent`, with the operator's owner and BLS
    ///        key.
    function rotateSigningKey(address operator, address signingKey, bytes calldata blsKey, bytes calldata consent)
        external;

    /// @notice Set the account to which the operator's fees are credited. Owner only.
    function setRewardsReceiver(address operator, address receiver) external;

    /// @notice Offer an operator to a new owner. Owner only. Ownership moves when the new owner accepts.
    function transferOwner(address operator, address newOwner) external;

    /// @notice Accept the ownership of an operator that was offered to the caller.
    function acceptOwner(address operator) external;

    /// @notice Begin the operator's exit. Owner only. Its key stays in the sets that are already sealed.
    function deregisterOperator(address operator) external;

    /// @notice Reactivate a jailed operator that has the minimum stake again. Owner only. It rejoins with the first set
    ///         that is sealed at least `activationDelay` later.
    function unjail(address operator) external;

    /// @notice Complete the exit and pay the whole stake to `to`. Owner only.
    /// @dev Possible `unbondingBlocks` after the first seal without the operator, or immediately if it left before any
    ///      set was sealed.
    function completeDeregistration(address operator, address to) external;

    // ---- anyone

    /// @notice Free the slot of an operator that has finished unbonding, and credit its stake to its owner. Anyone may
    ///         call.
    function releaseSlot(address operator) external;

    /// @notice Refresh an operator's stake from the stake source, and return the voting power that it adds from the
    ///         next sealed set on.
    /// @dev A decrease applies immediately. An increase applies if a read at least `activationDelay` later confirms it,
    ///      and not while the account has a slash that `slashBacking` has yet to execute. Voting power changes only on
    ///      a successful read, so call this before sealing. If the operator is left with at most 99 % of its
    ///      weight in the latest set, the next seal need not wait for the epoch.
    function readBacking(address operator) external returns (uint96 votes);

    /// @notice Execute at the stake source a slash that `BackingSlashed` announced. It can be retried if it fails.
    function slashBacking(address operator, bytes32 caseId) external;

    /// @notice Snapshot the active operators as the next version of the operator set. Anyone may call, and pays the
    ///         gas.
    /// @dev Possible once per epoch, and immediately after an operator has left or a founder has registered.
    function sealOperatorSet() external returns (uint32 version);

    /// @notice Pay the caller's credit in the stake token to `to`.
    function withdraw(address to) external returns (uint256 amount);

    /// @notice Pay an account's credit in the stake token to that account. Anyone may call.
    function withdrawFor(address account) external returns (uint256 amount);

    // ---- AttestationCenter only

    /// @notice Slash `bps` of an operator's stake, once per case. `signer` is its signing address in a sealed set.
    /// @dev The operator is jailed if `isJailed` is set or if less than the minimum stake is left. The slashed stake
    ///      goes to `pot`. This release's AttestationCenter does not call this function: it uses the rate-limited
    ///      `slashAll`.
    /// @return amount The amount slashed. It is 0 if the operator has exited or was already slashed for this case.
    function slash(address signer, uint16 bps, bytes32 caseId, bool isJailed) external returns (uint96 amount);

    /// @notice Slash `bps` of the stake of a performer whose evaluation was rejected. This never jails the performer,
    ///         even if less than the minimum stake is left. This release's AttestationCenter does not call it.
    /// @dev Rejections, conflicts and rulings are rate-limited separately. Each kind slashes an operator at most once
    ///      within `epochBlocks`, and is possible again at most two epochs later. After the operator has deregistered
    ///      or been ejected, and a set without it has been sealed, each kind slashes it only once.
    /// @return amount The amount slashed. It is 0 if `bps` is 0, the operator has exited, it was already slashed for
    ///         this case, or the rate limit applies.
    function slashPerformer(address signer, uint16 bps, bytes32 caseId) external returns (uint96 amount);

    /// @notice Slash several operators for one offence, and jail those whose stake falls below the minimum. The rate
    ///         limits of `slashPerformer` apply.
    /// @dev Each operator also loses `informerReward`, as far as its stake covers it. The informer receives that reward
    ///      once, or nothing if it is an offender's signing address or owner, and the treasury receives the rest. An
    ///      offender therefore cannot recover part of its slash, whichever account it reports from.
    /// @return amount The total amount slashed.
    function slashAll(Offence calldata offence, address treasury) external returns (uint96 amount);

    /// @notice Credit part of the slashed stake in `pot` to an account.
    function payFromPot(address account, uint96 amount) external;

    // ---- ADMISSION_ROLE

    /// @notice Allow an account to register one operator.
    function admit(address owner) external;

    /// @notice Revoke an unused admission.
    function expel(address owner) external;

    /// @notice Open registration to everyone, or restrict it to admitted accounts.
    function setRegistrationOpen(bool isOpen) external;

    /// @notice Remove an operator from future sets. It keeps its stake.
    function eject(address operator) external;

    // ---- PARAMETERS_ROLE

    /// @notice Set the `IAvsGovernanceLogic` hook, or remove it with the zero address.
    function setLogic(IAvsGovernanceLogic logic) external;

    /// @notice Set the contract that reports externally held stake, or remove it with the zero address.
    function setStakeSource(IStakeSource source) external;

    // ---- views

    /// @notice Return the latest sealed version; 0 before the first seal.
    function latestVersion() external view returns (uint32);

    function sealedSet(uint32 version) external view returns (SealedSet memory);

    function getOperator(address operator) external view returns (Operator memory);

    /// @notice Return the operator that holds a slot, or zero if the slot is free.
    function operatorAt(uint8 slot) external view returns (address operator);

    /// @notice Return the operator that uses or once used a signing address, or the address itself if there is none.
    function operatorOf(address signingKey) external view returns (address operator);

    /// @notice Return the account that receives the fees of the operator with this signing address.
    function rewardsReceiverOf(address signingKey) external view returns (address);

    function isAdmitted(address owner) external view returns (bool);

    function isRegistrationOpen() external view returns (bool);

    function stakeSource() external view returns (IStakeSource);

    /// @notice Return each slot's external stake as of its last `readBacking`. Slots without any have an empty entry.
    function backings() external view returns (Backing[] memory);

    /// @notice Return the amount of the stake token that the account can withdraw.
    function creditOf(address account) external view returns (uint256);

    /// @notice Return slashed stake that is not yet credited to anyone.
    function pot() external view returns (uint256);

    function unbondingBlocks() external view returns (uint64);

    /// @notice Return the minimum number of blocks between two routine seals of the operator set.
    function epochBlocks() external view returns (uint64);

    /// @notice Return the reward for an informer or a successful disputer: a hundredth of the minimum stake.
    /// @dev It does not depend on the slash. A share of the slash would pay dishonest operators for disputing their own
    ///      verdict, and a corrupt resolver's accomplices for disputing any verdict.
    function informerReward() external view returns (uint96);

    function administration() external view returns (IAdministration);

    function attestationCenter() external view returns (IAttestationCenter);

    /// @notice Return the token in which operators stake, or zero for ETH.
    function stakeToken() external view returns (address);

    event OperatorAdmitted(address indexed owner);
    event OperatorExpelled(address indexed owner);
    event RegistrationOpened(bool isOpen);
    event OperatorRegistered(
        address indexed operator,
        address indexed owner,
        uint8 slot,
        bytes blsKey,
        uint96 stake,
        address rewardsReceiver,
        uint64 activeFrom
    );
    event OperatorStakeIncreased(address indexed operator, uint96 amount, uint96 stake);
    event SigningKeyRotated(address indexed operator, address indexed signingKey);
    event RewardsReceiverChanged(address indexed operator, address rewardsReceiver);
    event OperatorOwnerOffered(address indexed operator, address indexed newOwner);
    event OperatorOwnerChanged(address indexed operator, address indexed owner);
    event OperatorDeregistered(address indexed operator);
    event OperatorEjected(address indexed operator);
    event OperatorSlashed(address indexed operator, bytes32 indexed caseId, uint96 amount, uint96 stake);
    event OperatorJailed(address indexed operator);
    event OperatorUnjailed(address indexed operator, uint64 activeFrom);
    event OperatorExited(address indexed operator, address to, uint96 stake);
    event OperatorBacked(address indexed operator, address indexed account);
    event BackingRead(address indexed operator, uint96 votes);
    event BackingSlashed(address indexed operator, address indexed account, bytes32 indexed caseId, uint16 bps);
    event OperatorSetSealed(uint32 indexed version, address pointer, uint8 count, uint96 totalStake);
    event StakeCredited(address indexed account, uint256 amount);
    event StakeWithdrawn(address indexed account, address to, uint256 amount);
    // slither-disable-next-line unindexed-event-address This event is rare, and nobody filters it by address.
    event LogicChanged(address logic);
    event LogicFailed(bytes4 call);
    // slither-disable-next-line unindexed-event-address As above.
    event StakeSourceChanged(address source);

    error NotAdmitted(address owner);
    error BadPossession();
    error BadConsent(address signingKey);
    error KeyAlreadyRegistered(bytes32 keyHash);
    error WrongKey(bytes32 keyHash);
    error OperatorAlreadyRegistered(address operator);
    error NotOperatorOwner(address caller);
    error NotAttestationCenter(address caller);
    error NotOffered(address caller);
    error OperatorNotActive(address operator);
    error OperatorNotJailed(address operator);
    error OperatorNotLeaving(address operator);
    error StakeTooSmall(uint96 stake, uint96 minimum);
    error NoFreeSlot();
    error NoOperators();
    error SealedTooRecently(uint64 nextBlock);
    error StillUnbonding(uint64 untilBlock);
    error UnbondingTooShort(uint64 blocks, uint256 minimum);
    error NothingToWithdraw();
    error BackingFixed();
    error NothingToCollect();
    error ZeroAddress();
}
