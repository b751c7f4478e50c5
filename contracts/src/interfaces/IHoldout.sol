// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {Outcome} from "../types/Types.sol";
import {IAdministration} from "./IAdministration.sol";
import {IModelSubmission} from "./IModelSubmission.sol";

/// @title Competitions on a hidden test set. One contract serves all projects of a market, as their gate.
/// @dev Entrants register commitments until the deadline. The test set is released afterwards, every entrant scores its
///      own model, and those who beat the baseline claim their gain. Operators verify only the best claim.
///      Times are Unix seconds.
interface IHoldout {
    enum Phase {
        NONE, // the project has no competition, or its owner has not opened it yet
        REGISTRATION, // until the deadline
        AWAITING_TEST_SET, // the deadline has passed, and the test set is still hidden
        CLAIMS, // the test set is released, and entrants may claim
        TURN, // the author of the best claim must enter it into the market
        VERIFICATION, // the best claim is in the market, until `settle` records the result
        WON,
        NO_WINNER // every claim failed, none was made, or the project accepts no more submissions
    }

    enum ClaimStatus {
        NONE,
        STANDING, // waiting for its turn, or being verified
        WON,
        FAILED // the claim was false, missed its turn or was overturned, or the evaluator failed
    }

    struct Competition {
        Phase phase;
        bytes32 seal; // keccak256 of `data`; zero if the test rows do not exist yet, as in a forecast
        bytes32 data; // the sha2-256 digest in the test set's CID; zero until the release
        uint40 deadline;
        uint40 releaseFrom;
        uint40 claimsUntil; // zero until the release
        uint40 turnUntil; // in phase TURN, the time from which `skip` is possible, allowing for pauses; else zero
        uint32 claims; // the number of claims; they are numbered from 1
        uint32 best; // the best standing claim, or the winner; zero if there is none
        uint32 index; // the submission of claim `best` in phases VERIFICATION and WON; otherwise zero
    }

    struct Claim {
        address author;
        uint96 bond; // the bond still held; zero once it is forfeited or refunded
        bytes32 commitment;
        uint32 gain; // the claimed lower bound, in millionths
        uint40 registeredAt; // breaks ties: the earlier registration ranks higher
        ClaimStatus status;
    }

    event CompetitionOpened(uint256 indexed projectId, bytes32 seal, uint40 deadline, uint40 releaseFrom);
    event ModelRegistered(uint256 indexed projectId, address indexed author, bytes32 commitment);
    event HoldoutReleased(uint256 indexed projectId, bytes32 data, uint40 claimsUntil, uint40 turnTime);
    event ClaimMade(
        uint256 indexed projectId, uint32 indexed number, address indexed author, bytes32 commitment, uint32 gain
    );
    event ClaimEntered(uint256 indexed projectId, uint32 indexed number, uint32 index);
    /// @notice The claim got no verdict, through no fault of its author. It keeps its place and gets a new turn.
    event ClaimRequeued(uint256 indexed projectId, uint32 indexed number);
    /// @notice A claim has won or failed. `outcome` is the market's outcome, or UNREVEALED for a missed turn. If an
    ///         IMPROVED verdict was overturned, `isWinner` is false.
    event ClaimEnded(
        uint256 indexed projectId,
        uint32 indexed number,
        address indexed author,
        Outcome outcome,
        bool isWinner,
        uint96 lost
    );
    event ClaimRefunded(uint256 indexed projectId, uint32 indexed number, address indexed author, uint96 amount);

    error WrongPhase(Phase phase);
    error WrongGate(uint256 projectId);
    error RegistrationOver(uint40 deadline);
    error ReleaseTooEarly(uint40 releaseFrom);
    error WrongTestSet();
    error AlreadyRegistered();
    error NotRegistered();
    error AlreadyClaimed(uint32 number);
    error GainTooSmall(int64 minGain);
    error NotYourTurn(address author);
    error ProjectUnderfunded(uint256 projectId);
    error TurnNotOver(uint40 turnUntil);
    error UnknownClaim(uint256 projectId, uint32 number);
    error RefundNeedsAuthor(address author);
    error NotMarket(address caller);

    // ---- owners

    /// @notice Open a competition by fixing its deadline and the commitment to its test set (`seal`). Possible once,
    ///         and only if this contract is the project's gate.
    function open(uint256 projectId, bytes32 seal, uint40 deadline) external;

    /// @notice Publish the test set's hash and start the claim period. If the competition has a seal, anyone who has
    ///         the file may call.
    /// @dev Reverts before `releaseFrom`, and while the project's baseline is pending.
    function release(uint256 projectId, bytes32 data) external;

    // ---- entrants

    /// @notice Register a commitment to a model, in the market's format. It puts the author under no obligation, so
    ///         anyone may send it.
    function register(uint256 projectId, address author, bytes32 commitment) external;

    /// @notice Claim that a registered model's gain has a lower confidence bound of at least `gain`, and pay the
    ///         project's bond.
    function claim(uint256 projectId, bytes32 commitment, uint32 gain) external payable returns (uint32 number);

    /// @notice Commit the best claim's model to the market. Only its author may call, and must then reveal it there.
    /// @dev Possible until somebody calls `skip`, even if there are too few operators. Reverts during a pause, and
    ///      while the reward pool or the budget cannot pay for the task.
    function enter(uint256 projectId) external returns (uint32 index);

    // ---- anyone

    /// @notice End the best claim because its author missed the turn.
    /// @dev The bond is forfeited, unless the claim had been requeued. If the project could not pay for a task when the
    ///      turn began, the claim is requeued instead.
    function skip(uint256 projectId) external;

    /// @notice Record the market's result for the best claim. An IMPROVED result counts only once its reward is
    ///         released.
    /// @dev Releases the withheld reward if it is due, and reverts with `WithheldUntil` before that.
    function settle(uint256 projectId) external;

    /// @notice Refund a claim's bond, unless it was forfeited, once the claim or the competition has ended.
    /// @dev If the author has code, such as a smart wallet, only the author may call.
    function refund(uint256 projectId, uint32 number) external;

    /// @notice Send forfeited bonds to the treasury. Returns the amount.
    function sweep(address token) external returns (uint256 amount);

    // ---- views

    /// @notice Implement `IGate.dataFor` for the market. The second value is the claimed gain, which the market
    ///         enforces.
    /// @dev Both values are zero unless the submission belongs to the best claim.
    function dataFor(uint256 projectId, uint32 index) external view returns (bytes32 data, uint32 gain);

    function competitionOf(uint256 projectId) external view returns (Competition memory);

    /// @notice Return up to `count` claims, starting with number `first`.
    function claimsOf(uint256 projectId, uint32 first, uint32 count) external view returns (Claim[] memory);

    /// @notice Return when a commitment was registered and the number of its claim. Each is zero if there is none.
    function entryOf(uint256 projectId, address author, bytes32 commitment)
        external
        view
        returns (uint40 registeredAt, uint32 number);

    /// @notice Return the delay from the deadline to the earliest release, the claim period and the length of a turn,
    ///         all in seconds.
    function periods() external view returns (uint40 releaseDelay, uint40 claimTime, uint40 turnTime);

    /// @notice Return the sum of all bonds that are neither forfeited nor refunded, including those in the market.
    function escrowOf(address token) external view returns (uint256);

    function market() external view returns (IModelSubmission);

    function administration() external view returns (IAdministration);

    function treasury() external view returns (address);
}
