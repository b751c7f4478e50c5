// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {Backing, Offence, Operator, Registration, SealedSet} from "../types/Types.sol";
import {IAdministration} from "./IAdministration.sol";
import {IAttestationCenter} from "./IAttestationCenter.sol";
import {IAvsGovernanceLogic} from "./IAvsGovernanceLogic.sol";
import {IStakeSource} from "./IStakeSource.sol";

/// @title Operators, their stake and the sealed sets that tasks use.
interface IAvsGovernance {
    /// @dev What is decided at deployment.
    struct Limits {
        uint96 minStake;
        uint64 epochBlocks; // minimum between two seals, unless an operator left
        uint64 unbondingBlocks; // from the first seal without an operator to the release of its stake
        uint64 activationDelay; // from the payment of a stake to the first set that may count it
    }

    // ---- operators' owners

    /// @notice Register an operator. The caller becomes its owner, and only the owner can withdraw the stake.
    /// @dev Needs an admission, which it uses up, unless registration is open. With the coin as stake token, msg.value
    ///      must equal `stake`; with an ERC-20, the received amount must. A BLS key and a signing address register once
    ///      for ever. Refused during a pause, and if the hook refuses.
    function registerOperator(Registration calldata registration) external payable returns (uint8 slot);

    /// @notice Add to an operator's stake while it is ACTIVE or JAILED. Anyone may pay.
    /// @dev Like a first stake, it has votes in sets sealed `activationDelay` later. If some is waiting already, what
    ///      joins it has votes one more delay later.
    function increaseStake(address operator, uint96 amount) external payable;

    /// @notice Let the caller's stake at the stake source give this operator votes. Owner only. The operator still needs
    ///         the minimum stake here.
    /// @dev Until the operator has exited, the account backs no other one, and no other account backs this one. So it
    ///      answers for all that the operator does, also after `acceptOwner`.
    function backOperator(address operator) external;

    /// @notice Replace the signing address. Owner only. Counts from the next set; sealed sets keep the old address.
    /// @param consent 65-byte ECDSA of the new address over `SigningConsent`, with the operator's owner and BLS key.
    function rotateSigningKey(address operator, address signingKey, bytes calldata blsKey, bytes calldata consent)
        external;

    /// @notice Set where fees are credited. Owner only.
    function setRewardsReceiver(address operator, address receiver) external;

    /// @notice Offer an operator to a new owner. Owner only. Ownership moves when the new owner accepts.
    function transferOwner(address operator, address newOwner) external;

    /// @notice Take over an operator that was offered to the caller.
    function acceptOwner(address operator) external;

    /// @notice Start to leave. Owner only. The key stays in sets that are already sealed.
    function deregisterOperator(address operator) external;

    /// @notice Bring a jailed operator back once its stake is the minimum or more. Owner only. It counts again from the
    ///         first set sealed `activationDelay` later.
    function unjail(address operator) external;

    /// @notice Pay the whole stake to `to`. Owner only. Possible `unbondingBlocks` after the first seal without the
    ///         operator; at once if it left before any seal.
    function completeDeregistration(address operator, address to) external;

    // ---- anyone

    /// @notice Free the slot of an operator that may leave, and credit its stake to its owner. Anyone may call.
    function releaseSlot(address operator) external;

    /// @notice Read the stake that backs an operator, and return the votes that it gives from the next set on.
    /// @dev Less stake counts at once. More counts if it is still there at a reading `activationDelay` later. Without a
    ///      reading, also when the source fails, votes stay as they are: read before a seal. Votes do not grow while
    ///      the account has a slash that `slashBacking` has not carried out.
    function readBacking(address operator) external returns (uint96 votes);

    /// @notice Have the stake source carry out a slash that `BackingSlashed` announced. If it fails, try again.
    function slashBacking(address operator, bytes32 caseId) external;

    /// @notice Seal the active operators as the next version. Anyone may call, and pays the gas.
    /// @dev Possible once an epoch, and at once after an operator left.
    function sealOperatorSet() external returns (uint32 version);

    /// @notice Pay the caller's credit in the stake token to `to`.
    function withdraw(address to) external returns (uint256 amount);

    /// @notice Pay an account's credit in the stake token to that account. Anyone may call.
    function withdrawFor(address account) external returns (uint256 amount);

    // ---- AttestationCenter only

    /// @notice Take `bps` of an operator's stake, once for each case. `signer`: its address in a sealed set.
    /// @dev The operator is jailed if `isJailed`, or if less than the minimum is left. What is taken waits in a pot.
    ///      This release's AttestationCenter never calls it: it uses the rate-limited `slashPerformer` and `slashAll`.
    /// @return amount What was taken; 0 for an operator that has left, and for a case that was slashed before.
    function slash(address signer, uint16 bps, bytes32 caseId, bool isJailed) external returns (uint96 amount);

    /// @notice Take `bps` of the stake of a performer whose evaluation was rejected. Never jails, even if less than the
    ///         minimum is left.
    /// @dev Rejections, conflicts and rulings are rate-limited separately. Each takes from an operator at most once
    ///      within `epochBlocks`, again at the latest two epochs later, and only once after it deregistered or was ejected.
    /// @return amount What was taken; 0 if `bps` is 0, the operator has exited, the case was slashed before or the limit is
    ///         reached.
    function slashPerformer(address signer, uint16 bps, bytes32 caseId) external returns (uint96 amount);

    /// @notice Slash several operators in one case, which jails only those whose stake falls below the minimum. The limits
    ///         of `slashPerformer` apply.
    /// @dev Each loses `informerReward` besides its slash, as far as it has that. The informer gets it once, or nothing if
    ///      it is known as one of them, and the treasury the rest. So nobody gets a part of its own slash back, whatever
    ///      account it uses.
    /// @return amount What was taken.
    function slashAll(Offence calldata offence, address treasury) external returns (uint96 amount);

    /// @notice Credit a part of the pot of slashed stake.
    function payFromPot(address account, uint96 amount) external;

    // ---- ADMISSION_ROLE

    /// @notice Allow an account to register one operator.
    function admit(address owner) external;

    /// @notice Take back an admission that was not used.
    function expel(address owner) external;

    /// @notice Let anyone register, or admitted accounts only.
    function setRegistrationOpen(bool isOpen) external;

    /// @notice Remove an operator from later sets. It keeps its stake.
    function eject(address operator) external;

    // ---- PARAMETERS_ROLE

    /// @notice Set the hook; zero removes it.
    function setLogic(IAvsGovernanceLogic logic) external;

    /// @notice Name the contract that knows of stake held elsewhere; zero: none.
    function setStakeSource(IStakeSource source) external;

    // ---- readers

    /// @notice Return the latest sealed version; 0 before the first seal.
    function latestVersion() external view returns (uint32);

    function sealedSet(uint32 version) external view returns (SealedSet memory);

    function getOperator(address operator) external view returns (Operator memory);

    /// @notice Return the operator that a signing address belongs or belonged to; the address itself if there is none.
    function operatorOf(address signingKey) external view returns (address operator);

    /// @notice Return where the fees of the operator with this signing address are credited.
    function rewardsReceiverOf(address signingKey) external view returns (address);

    function isAdmitted(address owner) external view returns (bool);

    function isRegistrationOpen() external view returns (bool);

    function stakeSource() external view returns (IStakeSource);

    /// @notice Return what was read last of the stake that backs the operator in each slot; empty where none does.
    function backings() external view returns (Backing[] memory);

    /// @notice Return the amount of the stake token that the account can withdraw.
    function creditOf(address account) external view returns (uint256);

    /// @notice Return slashed stake that is not yet credited to anyone.
    function pot() external view returns (uint256);

    function unbondingBlocks() external view returns (uint64);

    /// @notice Return the minimum number of blocks between two routine seals of the operator set.
    function epochBlocks() external view returns (uint64);

    /// @notice Return what an informer gets: a hundredth of the least stake, whatever the slash is.
    /// @dev A part of the slash would pay liars for a dispute of their own, and a lying resolver's friends for any.
    function informerReward() external view returns (uint96);

    function administration() external view returns (IAdministration);

    function attestationCenter() external view returns (IAttestationCenter);

    /// @notice Return the token of all stakes; zero is the chain's own coin.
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
    // slither-disable-next-line unindexed-event-address A rare change: nobody searches by the address.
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
