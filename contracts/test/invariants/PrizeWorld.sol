// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAttestationCenter} from "../../src/interfaces/IAttestationCenter.sol";
import {IHoldout} from "../../src/interfaces/IHoldout.sol";
import {Code, Submission, SubmissionStatus} from "../../src/types/Types.sol";
import {PrizeTest} from "../support/PrizeTest.sol";

/// @dev One version 2 competition at a time, with its cast and the behaviour of its honest parties. Honest parties act
///      only in `honestRound`, which is all that separates one outage from the next.
abstract contract PrizeWorld is PrizeTest {
    /// @dev What an entrant's claim turns out to be.
    enum Model {
        TRUE,
        SILENT,
        OVERSTATED,
        INVALID,
        UNAVAILABLE,
        BREAKS_EVALUATOR,
        NO_VERDICT,
        OVERTURNED
    }

    /// @dev What the owner does with its test set.
    enum Plan {
        RELEASE,
        FORGET_FILE_ONCE,
        NEVER_RELEASE,
        NEVER_UPLOAD,
        UNUSABLE_FILE
    }

    struct Entrant {
        uint256 key;
        address payer;
        Model model;
        uint32 gain; // the claimed gain, which is exact for a TRUE model
        uint32 number; // of its claim, or zero
    }

    uint256 internal constant HONEST = 2; // the first entrants, one of them with a relayer
    uint256 internal constant ENTRANTS = 6;
    uint256 internal constant RELAYED = 1;
    uint256 internal constant HOSTILE_PAYER = 5; // has no entry, but holds the honest entrants' signatures and salts

    Entrant[ENTRANTS] internal entrants;
    Plan internal plan;
    uint96 internal guaranteed;
    uint256 internal ownerWealth; // before the competition, less what the owner has spent on attacks
    uint256 internal verdictsOnOwner; // the evaluations that the owner has to pay for
    uint256 internal overturns;
    uint256 internal silentUntil; // operators certify nothing before then
    uint256 internal blockedUntil; // the token is frozen or operators are missing until then

    string[] private facts;
    mapping(string fact => uint256) private reached;
    mapping(string fact => bool) private isInCompetition;
    uint256 private draws;

    function setUp() public override {
        super.setUp();
        IAttestationCenter.Parameters memory parameters = center.parameters();
        parameters.overturnedSlashBps = 0; // the same three operators serve every competition
        vm.prank(timelock);
        center.setParameters(parameters);
    }

    // ---- a new competition

    function begin(uint256 seed) internal {
        token = draw(seed, 2) == 0 ? COIN : address(dollar);
        guaranteed = [HALF, HALF, PRIZE, 0][draw(seed, 4)];
        plan = draw(seed, 2) == 0 ? Plan.RELEASE : Plan(draw(seed, 5));
        fund(projectOwner);
        (ownerWealth, verdictsOnOwner, overturns, silentUntil) = (wealthOf(projectOwner), 1, 0, 0);
        for (uint256 i = 0; i < facts.length; ++i) {
            isInCompetition[facts[i]] = false;
        }

        createGated(prizeParams(guaranteed));
        openFor(36 hours, guaranteed);
        certifyHead(Code.VALID, 0);
        for (uint256 i = 0; i < HOSTILE_PAYER; ++i) {
            cast(i, seed);
        }
        castHostilePayer(seed);
    }

    function cast(uint256 i, uint256 seed) private {
        uint256 key = 1_000 * id + i;
        Model model = i < HONEST ? Model.TRUE : Model(1 + draw(seed, 7));
        // Gains differ, and false claims mostly rank above true ones.
        uint256 gain = ENTRANTS * draw(seed, (i < HONEST ? 2 : 6) * FULL_GAIN / ENTRANTS) + i + 2;
        address payer = vm.addr(i == RELAYED ? key + 500 : key);
        // forge-lint: disable-next-line(unsafe-typecast) It is below 7 × FULL_GAIN.
        entrants[i] = Entrant(key, payer, model, uint32(gain), 0);
        fund(payer);
        holdout.register(id, vm.addr(key), commitmentBy(vm.addr(key), 0));
    }

    /// @dev It overstates an honest entry's gain, and then reveals the model, withholds its file, or does nothing.
    function castHostilePayer(uint256 seed) private {
        uint256 victim = draw(seed, HONEST);
        Model model = [Model.OVERSTATED, Model.UNAVAILABLE, Model.SILENT][draw(seed, 3)];
        address payer = vm.addr(1_000 * id + HOSTILE_PAYER);
        entrants[HOSTILE_PAYER] = Entrant(entrants[victim].key, payer, model, overstate(victim), 0);
        fund(payer);
    }

    /// @dev Return a gain just above an entrant's, which no other entrant has.
    function overstate(uint256 victim) internal view returns (uint32) {
        // forge-lint: disable-next-line(unsafe-typecast) It is below ENTRANTS.
        return entrants[victim].gain + uint32(HOSTILE_PAYER - victim);
    }

    // ---- honest parties

    /// @dev Keepers, operators, honest entrants and the owner's client each do what is due.
    function honestRound() internal {
        if (blockedUntil != 0 && vm.getBlockTimestamp() >= blockedUntil) unblock();
        if (competition().claimsUntil != 0) trySetPayee(payeeOf(RELAYED), 2);
        keep();
        IHoldout.Phase phase = competition().phase;
        if (phase == IHoldout.Phase.AWAITING_TEST_SET && plan != Plan.NEVER_RELEASE) {
            vm.prank(projectOwner);
            try holdout.release(id, TEST_SET) {} catch {}
        } else if (phase == IHoldout.Phase.CLAIMS) {
            tryClaim(0);
            relay();
        } else if (phase == IHoldout.Phase.TURN) {
            if (bestEntrant().model == Model.TRUE) tryEnter();
        } else if (phase == IHoldout.Phase.CHECKING || phase == IHoldout.Phase.VERIFICATION) {
            evaluate(phase == IHoldout.Phase.CHECKING);
        }
    }

    /// @dev Send every public call that succeeds.
    function keep() internal {
        try holdout.prolong(id) {
            note("period prolonged");
        } catch {}
        hurry();
    }

    /// @dev Send the public calls that end something, which is what an attacker wants.
    function hurry() internal {
        uint32 index = competition().index;
        if (index != 0) {
            try center.expireTask(submissions.latestTaskOf(id, index)) {
                if (competition().best != 0 && bestEntrant().model == Model.TRUE) note("true claim's task expired");
            } catch {}
            submissions.advance(id, 8);
        }
        try holdout.settle(id) {} catch {}
        try holdout.skip(id) {} catch {}
    }

    function unblock() internal {
        blockedUntil = 0;
        dollar.freeze(false, address(0));
        setOperatorsMissing(false);
    }

    function tryClaim(uint256 i) internal {
        Entrant storage entrant = entrants[i];
        address author = vm.addr(entrant.key);
        bytes32 commitment = commitmentBy(author, 0);
        bytes memory call = entrant.payer == author
            ? abi.encodeCall(IHoldout.claim, (id, commitment, entrant.gain))
            : abi.encodeCall(
                IHoldout.claimFor,
                (id, author, commitment, entrant.gain, 0, signClaim(entrant.key, commitment, 0, entrant.payer))
            );
        vm.prank(entrant.payer);
        (bool isMade, bytes memory result) = address(holdout).call{value: coin(CLAIM_BOND)}(call);
        if (isMade) entrant.number = abi.decode(result, (uint32));
    }

    /// @dev The honest relayer puts its bond on a weak entry first, and moves it when it has scored the better one.
    function relay() private {
        Entrant memory better = entrants[RELAYED];
        if (better.number != 0) return;
        (entrants[RELAYED].key, entrants[RELAYED].gain) = (entrants[HONEST].key, 1);
        tryClaim(RELAYED);
        if (entrants[RELAYED].number == 0) entrants[RELAYED] = better;
        else assertTrue(tryMove(RELAYED, better.key, better.gain), "the relayer could not move its claim");
    }

    function tryMove(uint256 i, uint256 key, uint32 gain) internal returns (bool isMoved) {
        Entrant storage entrant = entrants[i];
        bytes32 commitment = commitmentBy(vm.addr(key), 0);
        bytes memory signature = signClaim(key, commitment, 0, entrant.payer);
        bytes memory call =
            abi.encodeCall(IHoldout.moveClaim, (id, entrant.number, vm.addr(key), commitment, gain, 0, signature));
        vm.prank(entrant.payer);
        (isMoved,) = address(holdout).call(call);
        if (isMoved) (entrant.key, entrant.gain) = (key, gain);
    }

    /// @dev Send one of the payees that the relayed entrant has signed.
    function trySetPayee(address payee, uint64 sequence) internal returns (bool isSet) {
        uint256 key = entrants[RELAYED].key;
        try holdout.setPayee(id, vm.addr(key), payee, sequence, signPayee(key, payee, sequence)) {
            isSet = true;
        } catch {}
    }

    /// @dev Once a true model is public, operators often fall silent, for up to four days.
    function tryEnter() internal {
        try holdout.enterAndReveal(id, BETTER_CID, 0) {
            bool isSilenced = bestEntrant().model == Model.TRUE && draw(0, 2) == 0;
            if (isSilenced) silentUntil = vm.getBlockTimestamp() + draw(0, 4 days);
        } catch {}
    }

    /// @dev Certify the truth about the running task. A missing file is certified only in the task's second half.
    function evaluate(bool isCheck) private {
        Submission memory submission = submissions.getSubmission(id, competition().index);
        if (submission.status != SubmissionStatus.EVALUATING) return;
        if (vm.getBlockTimestamp() < silentUntil || administration.isPaused()) return;
        Code code = isCheck ? codeOfCheck() : codeOf(bestEntrant().model);
        bool isFirstHalf = vm.getBlockNumber() + DAY_BLOCKS / 2 < deadlineOf(headTask());
        if (code == Code.NONE || (code == Code.UNAVAILABLE && isFirstHalf)) return;

        uint32 gain = isCheck ? 0 : bestEntrant().gain - (bestEntrant().model == Model.OVERSTATED ? 1 : 0);
        bytes32 taskId = certifyHead(code, gain);
        if (isCheck || bestEntrant().model == Model.TRUE) ++verdictsOnOwner;
        if (isCheck || bestEntrant().model != Model.OVERTURNED) return;
        overturn(taskId);
        ++overturns;
    }

    function codeOfCheck() private view returns (Code) {
        if (plan == Plan.UNUSABLE_FILE) return Code.EVALUATOR_FAILED;
        bool isForgotten = plan == Plan.FORGET_FILE_ONCE && holdout.detailsOf(id).checks == 1;
        return isForgotten || plan == Plan.NEVER_UPLOAD ? Code.UNAVAILABLE : Code.VALID;
    }

    function codeOf(Model model) private pure returns (Code) {
        if (model == Model.INVALID) return Code.INVALID;
        if (model == Model.UNAVAILABLE) return Code.UNAVAILABLE;
        if (model == Model.BREAKS_EVALUATOR) return Code.EVALUATOR_FAILED;
        return model == Model.NO_VERDICT ? Code.NONE : Code.VALID;
    }

    // ---- read

    function bestEntrant() internal view returns (Entrant storage) {
        uint32 best = competition().best;
        uint256 i = 0;
        while (entrants[i].number != best) ++i;
        return entrants[i];
    }

    /// @dev Return the account in which an honest entrant expects its prize.
    function payeeOf(uint256 i) internal view returns (address) {
        return vm.addr(entrants[i].key + (i == RELAYED ? 600 : 0));
    }

    function isOver() internal view returns (bool) {
        IHoldout.Phase phase = competition().phase;
        return phase == IHoldout.Phase.WON || phase == IHoldout.Phase.NO_WINNER;
    }

    /// @dev Return a uniform number below `limit`. Forge repeats seeds and favours extreme ones, so they are hashed with
    ///      a counter.
    function draw(uint256 seed, uint256 limit) internal returns (uint256) {
        return uint256(keccak256(abi.encode(seed, ++draws))) % limit;
    }

    // ---- coverage goals

    function note(string memory fact) internal {
        if (reached[fact]++ == 0) facts.push(fact);
        isInCompetition[fact] = true;
    }

    /// @dev Return whether the fact was noted during the current competition.
    function hasHappened(string memory fact) internal view returns (bool) {
        return isInCompetition[fact];
    }

    /// @dev Return how often each coverage goal was reached, as `fact=count;…`.
    function report() external view returns (string memory text) {
        for (uint256 i = 0; i < facts.length; ++i) {
            text = string.concat(text, facts[i], "=", vm.toString(reached[facts[i]]), ";");
        }
    }
}
