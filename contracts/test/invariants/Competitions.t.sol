// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IHoldout} from "../../src/interfaces/IHoldout.sol";
import {Code, Outcome, ProjectParams, RewardStatus, SubmissionStatus} from "../../src/types/Types.sol";
import {FakeAttestationCenter} from "../support/FakeAttestationCenter.sol";
import {HoldoutTest} from "../support/HoldoutTest.sol";
import {Test} from "../support/Test.sol";

/// @dev Random actions on four version 1 competitions, two in ETH and two in a token, which share Holdout's balances. The
///      reference model follows `docs/reference/contracts/Holdout.md` and reads no amounts from Holdout.
contract CompetitionCampaign is HoldoutTest {
    uint40 private constant PROJECTS = 4;
    uint160 private constant AUTHORS = 5;

    mapping(uint256 projectId => mapping(uint32 number => uint256)) private bonds;
    mapping(uint256 projectId => mapping(uint32 number => uint256)) private expiries;
    mapping(uint256 projectId => uint256) private firstTurnFrom; // of the best claim
    mapping(uint256 projectId => bool) private beganUnderfunded;
    mapping(uint256 projectId => IHoldout.Phase) private endedAs;
    mapping(address money => uint256) private owed;
    mapping(address money => uint256) private unswept;
    uint256 private draws;

    /// @dev Select a competition, and record whether the action ends it.
    modifier on(uint256 seed) {
        select(1 + draw(seed) % PROJECTS);
        _;
        for (uint40 id = 1; id <= PROJECTS; ++id) {
            IHoldout.Phase phase = holdout.competitionOf(id).phase;
            if (endedAs[id] == IHoldout.Phase.NONE && phase >= IHoldout.Phase.WON) endedAs[id] = phase;
        }
    }

    function arrange() external {
        setUp();
        for (uint40 id = 1; id <= PROJECTS; ++id) {
            select(id);
            ProjectParams memory params = competitionParams();
            if (id <= 2) (params.budget, params.disputeBlocks) = (2 * FEE, DISPUTE_BLOCKS);
            openCompetition(params);
            for (uint160 i = 0; i < AUTHORS; ++i) {
                register(authorAt(i));
            }
        }
        for (uint160 i = 0; i < AUTHORS; ++i) {
            fund(authorAt(i), token);
            accounts.push(authorAt(i));
        }
        for (uint40 id = 1; id <= PROJECTS; ++id) {
            select(id);
            releaseTestSet();
            firstTurnFrom[id] = competition().claimsUntil;
            for (uint32 i = 0; i < 3; ++i) {
                tryClaim(authorAt(i), 2_000 + 1_000 * i);
            }
        }
        skipTime(CLAIM_TIME - 1 hours);
    }

    // ---- actions

    function actClaim(uint256 seed, uint160 author, uint16 gain) external on(seed) {
        tryClaim(authorAt(author % AUTHORS), 1_000 + uint32(gain));
    }

    /// @dev Take the competition a few steps further, as its authors, operators and keepers might.
    function actStep(uint256 seed) external on(seed) {
        for (uint256 left = 1 + draw(seed) % 3; left > 0; --left) {
            step(draw(seed));
        }
    }

    function step(uint8 choice) private {
        IHoldout.Competition memory current = competition();
        if (current.phase == IHoldout.Phase.CLAIMS) return skipTime(5 minutes);
        if (current.phase == IHoldout.Phase.TURN) return takeTurn(choice);
        if (current.phase != IHoldout.Phase.VERIFICATION) return;
        SubmissionStatus status = statusOf(projectId, current.index);
        if (status == SubmissionStatus.EVALUATING) return certify(choice);
        if (status == SubmissionStatus.FINAL) return conclude(choice);
        skipBlocks(1);
        bool reveals = status == SubmissionStatus.COMMITTED && center.canOpen() && choice % 4 != 0;
        if (reveals) return reveal(projectId, current.index, claimAt(current.best).author, BETTER);
        skipBlocks(OPEN_TIMEOUT);
        market.advance(projectId, 1);
    }

    function actRefund(uint256 seed, uint32 number) external on(seed) {
        tryRefund(1 + number % competition().claims);
    }

    function actSweep(uint256 seed) external on(seed) {
        if (draw(seed) % 2 == 0 && creditOf(address(holdout)) != 0) market.withdrawFor(address(holdout), asset);
        unswept[asset] -= holdout.sweep(asset);
    }

    function actWait(uint256 seed) external on(seed) {
        skipTime(bound(seed >> 8, 1, 2 days));
    }

    function actDisturb(uint256 seed) external on(seed) {
        uint8 choice = draw(seed);
        center.setMood(choice % 8 == 0 ? FakeAttestationCenter.Mood.REFUSING : FakeAttestationCenter.Mood.WILLING);
        uint256 value = coinIn(asset, FEE);
        // These calls may revert. The other campaigns test the rules of the market and the guardian.
        if (choice % 8 == 1) {
            vm.prank(owner);
            try market.closeProject(projectId) {} catch {}
        } else if (choice % 8 == 2) {
            vm.prank(guardian);
            try administration.pause() {} catch {}
        } else if (choice % 8 == 3) {
            uint32 index = competition().index;
            vm.prank(outsider);
            try market.extend{value: value}(projectId, index, 1) {} catch {}
        } else {
            vm.prank(outsider);
            try market.topUp{value: value}(projectId, 0, FEE) {} catch {}
        }
    }

    // ---- steps

    function tryClaim(address author, uint32 gain) private {
        (, uint32 number) = holdout.entryOf(projectId, author, commitmentOf(projectId, author, BETTER));
        if (competition().phase != IHoldout.Phase.CLAIMS || number != 0) return;
        bonds[projectId][claim(author, gain)] = BOND;
        owed[asset] += BOND;
    }

    function takeTurn(uint8 choice) private {
        uint32 best = competition().best;
        bool canEnter = !administration.isPaused() && market.coveredEntries(projectId) != 0;
        if (canEnter && choice % 4 != 0) {
            enter(claimAt(best).author);
        } else {
            if (vm.getBlockTimestamp() < competition().turnUntil) vm.warp(competition().turnUntil);
            assertFalse(administration.isPaused(), "a turn that ends in a pause");
            holdout.skip(projectId);
            if (!beganUnderfunded[projectId]) forfeit(best, BOND);
            beganUnderfunded[projectId] = market.coveredEntries(projectId) == 0;
        }
    }

    function certify(uint8 choice) private {
        uint32 gain = claimAt(competition().best).gain;
        if (choice % 16 < 3) certifyGain(gain);
        else if (choice % 16 < 5) certifyGain(gain - 1);
        else if (choice % 16 < 10) expireHead(projectId);
        else if (choice % 16 < 13) settleHead(projectId, Code.UNFINISHED, 0, 0, 0);
        else settleHead(projectId, Code(1 + choice / 16 % 4), 10_000, 0, -11_000);
    }

    /// @dev Dispute a withheld reward or wait for it, then settle.
    function conclude(uint8 choice) private {
        (uint32 best, uint32 index) = (competition().best, competition().index);
        bool isWithheld = market.withheldReward(projectId, index).status == RewardStatus.WITHHELD;
        bool overturns =
            isWithheld && choice % 2 == 0 && vm.getBlockNumber() < market.withheldReward(projectId, index).until;
        if (overturns) {
            disputeBy(outsider, projectId, index);
            center.resolve(projectId, index, true);
        } else if (isWithheld) {
            skipBlocks(DISPUTE_BLOCKS);
        }
        holdout.settle(projectId);

        Outcome outcome = market.getSubmission(projectId, index).outcome;
        assertTrue((competition().phase == IHoldout.Phase.WON) == (outcome == Outcome.IMPROVED && !overturns), "won");
        if (overturns || isForfeited(best, outcome)) forfeit(best, returnedBy(outcome));
        beganUnderfunded[projectId] = market.coveredEntries(projectId) == 0;
    }

    function isForfeited(uint32 number, Outcome outcome) private returns (bool) {
        if (outcome == Outcome.EXPIRED) {
            return
                ++expiries[projectId][number] >= 3 && vm.getBlockTimestamp() >= firstTurnFrom[projectId] + 6 * TURN_TIME;
        }
        return outcome != Outcome.IMPROVED && outcome != Outcome.EVALUATOR_FAILED && outcome != Outcome.CANCELLED;
    }

    function forfeit(uint32 number, uint256 inHoldout) private {
        firstTurnFrom[projectId] = vm.getBlockTimestamp();
        bonds[projectId][number] = 0;
        owed[asset] -= BOND;
        unswept[asset] += inHoldout;
    }

    function tryRefund(uint32 number) private {
        bool isStanding = claimAt(number).status == IHoldout.ClaimStatus.STANDING;
        bool isDue = bonds[projectId][number] != 0 && (!isStanding || competition().phase >= IHoldout.Phase.WON);
        uint256 before = balanceOf(claimAt(number).author);
        (bool succeeded,) = address(holdout).call(abi.encodeCall(IHoldout.refund, (projectId, number)));
        assertTrue(succeeded == isDue, "a refund succeeds exactly when it is due");
        if (!isDue) return;
        assertEq(balanceOf(claimAt(number).author), before + BOND);
        bonds[projectId][number] = 0;
        owed[asset] -= BOND;
    }

    /// @dev Return a uniform random byte. Forge repeats seeds and favours extreme ones, so they are hashed with a
    ///      counter.
    function draw(uint256 seed) private returns (uint8) {
        return uint8(keccak256(abi.encode(seed, ++draws))[0]);
    }

    function select(uint40 id) private {
        (projectId, asset) = (id, id % 2 == 0 ? COIN : address(token));
    }

    function authorAt(uint160 number) private pure returns (address) {
        return address(0xa0000 + number);
    }

    /// @dev The part of a bond that the market gives back to Holdout.
    function returnedBy(Outcome outcome) private pure returns (uint256) {
        if (outcome == Outcome.WORSE || outcome == Outcome.INVALID) return 0;
        bool paysFee =
            outcome == Outcome.NOT_IMPROVED || outcome == Outcome.UNAVAILABLE || outcome == Outcome.UNREVEALED;
        return paysFee ? BOND - FEE : BOND;
    }

    // ---- checks

    /// @dev Holdout's balance, with what it has in the market, is what it owes plus what can be swept.
    function check() public {
        for (uint40 first = 1; first <= 2; ++first) {
            uint256 inMarket = 0;
            for (uint40 id = first; id <= PROJECTS; id += 2) {
                select(id);
                checkCompetition();
                if (competition().phase != IHoldout.Phase.VERIFICATION) continue;
                Outcome outcome = market.getSubmission(id, competition().index).outcome;
                inMarket += outcome == Outcome.NONE ? BOND : BOND - returnedBy(outcome);
            }
            assertEq(holdout.escrowOf(asset), owed[asset]);
            assertEq(balanceOf(address(holdout)) + creditOf(address(holdout)) + inMarket, owed[asset] + unswept[asset]);
        }
    }

    function checkCompetition() private view {
        IHoldout.Competition memory current = competition();
        assertTrue(endedAs[projectId] == IHoldout.Phase.NONE || endedAs[projectId] == current.phase, "an end is final");
        IHoldout.Claim[] memory claims = holdout.claimsOf(projectId, 1, current.claims);
        for (uint32 i = 0; i < claims.length; ++i) {
            assertEq(claims[i].bond, bonds[projectId][i + 1]);
            if (claims[i].status == IHoldout.ClaimStatus.STANDING) {
                assertLe(claims[i].gain, claims[current.best - 1].gain);
            }
        }
    }

    /// @dev Check that timeouts and public calls empty Holdout without help from owners, authors or operators.
    function drain() external {
        vm.roll(vm.getBlockNumber() + OPEN_UNTIL);
        skipTime(7 days);
        for (uint40 id = 1; id <= PROJECTS; ++id) {
            select(id);
            finishVerification();
            for (uint32 number = 1; number <= competition().claims; ++number) {
                tryRefund(number);
            }
        }
        for (uint40 id = 1; id <= 2; ++id) {
            select(id);
            assertEq(holdout.sweep(asset), unswept[asset]);
            assertEq(balanceOf(address(holdout)) + creditOf(address(holdout)) + holdout.escrowOf(asset), 0);
        }
        assertSolvent();
    }

    function finishVerification() private {
        if (competition().phase != IHoldout.Phase.VERIFICATION) return;
        uint32 index = competition().index;
        for (uint256 i = 0; i < 8 && statusOf(projectId, index) != SubmissionStatus.FINAL; ++i) {
            skipBlocks(OPEN_TIMEOUT + 1);
            if (statusOf(projectId, index) == SubmissionStatus.EVALUATING) expireHead(projectId);
            else market.advance(projectId, 1);
        }
        conclude(1);
    }
}

contract CompetitionsTest is Test {
    struct FuzzSelector {
        address addr;
        bytes4[] selectors;
    }

    uint256 private constant STEP_WEIGHT = 12; // so that most histories decide several claims

    CompetitionCampaign private campaign;

    function setUp() public {
        campaign = new CompetitionCampaign();
        campaign.arrange();
    }

    /// forge-config: quick.invariant.runs = 4
    function invariant_holdout__any_history__holds_what_it_owes_and_ends_once() public {
        campaign.check();
    }

    /// @dev Called by forge after each sequence.
    function afterInvariant() public {
        campaign.drain();
    }

    function targetContracts() public view returns (address[] memory) {
        return oneAddress(address(campaign));
    }

    function targetSelectors() public view returns (FuzzSelector[] memory targets) {
        bytes4[5] memory others = [
            campaign.actClaim.selector,
            campaign.actRefund.selector,
            campaign.actSweep.selector,
            campaign.actWait.selector,
            campaign.actDisturb.selector
        ];
        bytes4[] memory selectors = new bytes4[](others.length + STEP_WEIGHT);
        for (uint256 i = 0; i < selectors.length; ++i) {
            selectors[i] = i < others.length ? others[i] : campaign.actStep.selector;
        }
        targets = new FuzzSelector[](1);
        targets[0] = FuzzSelector(address(campaign), selectors);
    }
}
