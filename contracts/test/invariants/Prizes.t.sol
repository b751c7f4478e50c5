// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IHoldout} from "../../src/interfaces/IHoldout.sol";
import {Test} from "../support/Test.sol";
import {PrizeWorld} from "./PrizeWorld.sol";

/// @dev Version 2 competitions under a hostile owner, hostile entrants, a hostile payer and outages, all at once. Time
///      passes only in outages of up to twelve hours, in which honest parties can do nothing and attackers everything.
contract PrizeCampaign is PrizeWorld {
    uint256 private constant LONGEST_OUTAGE = 12 hours - 12;

    bool private isCancelled;

    function arrange() external {
        setUp();
        begin(0);
    }

    // ---- actions

    /// @dev An outage with attacks at its start and its end, and one round of honest parties after it.
    function actOutage(uint256 seed) external {
        attack(seed);
        pass(draw(seed, 4) != 0 ? LONGEST_OUTAGE : 12 + draw(seed, LONGEST_OUTAGE - 12));
        attack(seed);
        honestRound();
        if (!isOver()) return;
        conclude();
        begin(seed);
    }

    /// @dev Start a longer disturbance. Keepers still get their rounds in it, and can prolong periods.
    function actDisturb(uint256 seed) external {
        uint256 choice = draw(seed, 4);
        if (choice == 0) {
            vm.prank(guardian);
            try administration.pause() {
                note("competition paused");
            } catch {}
        } else if (blockedUntil == 0) {
            blockedUntil = vm.getBlockTimestamp() + 1 days + draw(seed, 2 days);
            if (choice == 1 || token == COIN) setOperatorsMissing(true);
            else dollar.freeze(choice == 2, draw(seed, 2) == 0 ? address(holdout) : address(submissions));
            note(choice == 1 || token == COIN ? "operators missing" : "token frozen");
        }
    }

    // ---- attackers

    function attack(uint256 seed) private {
        if (draw(seed, 2) == 0) hurry();
        if (draw(seed, 2) == 0) attackAsOwner(draw(seed, 4), draw(seed, 8) == 0);
        IHoldout.Phase phase = competition().phase;
        if (phase == IHoldout.Phase.CLAIMS) tryClaim(HONEST + draw(seed, HOSTILE_PAYER - HONEST));
        if (draw(seed, 2) == 0) attackAsPayer(draw(seed, HONEST));
        // Anyone who learns a salt can enter a true claim, and picks the worst moment for it.
        if (phase == IHoldout.Phase.TURN && bestEntrant().model != Model.SILENT && draw(seed, 2) == 0) tryEnter();
        if (draw(seed, 8) != 0) return;
        // forge-lint: disable-next-line(unsafe-typecast) It is at most ENTRANTS.
        try holdout.refund(id, uint32(1 + draw(seed, ENTRANTS))) {} catch {}
        try holdout.sweep(token) {} catch {}
    }

    /// @dev In any phase, claim or move to an honest entry, and replay a payee that its author has replaced.
    function attackAsPayer(uint256 victim) private {
        if (entrants[HOSTILE_PAYER].number == 0) tryClaim(HOSTILE_PAYER);
        else if (tryMove(HOSTILE_PAYER, entrants[victim].key, overstate(victim))) note("hostile payer moved its claim");
        if (trySetPayee(rival, 1)) note("outdated payee set");
    }

    function attackAsOwner(uint256 choice, bool wantsToCancel) private {
        IHoldout.Competition memory current = competition();
        bool isReleased = current.claimsUntil != 0 || current.index != 0;
        bool mayCancel = guaranteed == 0 ? !isReleased : vm.getBlockTimestamp() < deadline - 12 hours;
        if (isOver() || (mayCancel && !wantsToCancel)) return;
        uint256 before = wealthOf(projectOwner);
        bytes32 taskId = current.index == 0 ? bytes32(0) : submissions.latestTaskOf(id, current.index);
        vm.startPrank(projectOwner);
        if (choice == 0) {
            try center.dispute{value: DISPUTE_BOND}(taskId) {
                note("owner disputed");
            } catch {}
        } else if (choice == 1) {
            // This prolongs a false claim that gets no verdict. Its fee is spent on the attack.
            if (current.best != 0 && bestEntrant().model == Model.NO_VERDICT && wantsToCancel) {
                try submissions.extend{value: coin(TASK_FEE)}(id, current.index, 1) {} catch {}
            }
        } else {
            try submissions.closeProject(id) {
                assertTrue(mayCancel, "the owner cancelled too late");
                isCancelled = true;
            } catch {
                if (current.index != 0) note("owner could not cancel");
            }
        }
        vm.stopPrank();
        ownerWealth -= before - wealthOf(projectOwner);
    }

    // ---- checks

    /// @dev A true claim never fails, and once claims have opened, the competition ends with the best true claim paid.
    function checkTrueClaims() public view {
        IHoldout.Competition memory current = competition();
        for (uint256 i = 0; i < HONEST; ++i) {
            if (entrants[i].number == 0) continue;
            assertTrue(claimOf(i).status != IHoldout.ClaimStatus.FAILED, "a true claim failed");
        }
        if (!isOver() || current.claimsUntil == 0) return;
        Entrant storage best = entrants[bestTrue()];
        assertTrue(current.phase == IHoldout.Phase.WON && current.best == best.number, "the best true claim lost");
        uint256 disputes = hasHappened("owner disputed") ? coin(DISPUTE_BOND) : 0;
        assertEq(submissions.creditOf(payeeOf(bestTrue()), token), rewardOf(best.gain) + disputes);
    }

    /// @dev No false or silent claim wins, and each one that the best standing claim has overtaken has lost its bond.
    function checkFalseClaims() public view {
        IHoldout.Competition memory current = competition();
        for (uint256 i = HONEST; i < ENTRANTS; ++i) {
            if (entrants[i].number == 0) continue;
            assertTrue(claimOf(i).status != IHoldout.ClaimStatus.WON, "a false claim won");
            if (current.best != 0 && entrants[i].gain <= bestEntrant().gain) continue;
            assertTrue(claimOf(i).status == IHoldout.ClaimStatus.FAILED, "a false claim was passed over");
            uint256 refunds = submissions.creditOf(entrants[i].payer, token); // of the owner's unused extensions
            assertEq(wealthOf(entrants[i].payer) - refunds + claimOf(i).bond, FUNDS - CLAIM_BOND);
        }
    }

    /// @dev Check that honest parties alone finish the running competition.
    function finish() external {
        for (uint256 rounds = 0; !isOver(); ++rounds) {
            assertLe(rounds, 200);
            pass(LONGEST_OUTAGE);
            honestRound();
        }
        conclude();
    }

    /// @dev Pay everything out, and compare what each party has with the rules.
    function conclude() private {
        checkTrueClaims();
        checkFalseClaims();
        unblock();
        bool isWon = competition().phase == IHoldout.Phase.WON;
        bool isWithheld = plan >= Plan.NEVER_RELEASE && !isCancelled;
        assertTrue(isWon == !(isWithheld || isCancelled), "the competition of an honest owner has no winner");
        drain();

        uint256 lost = isWon ? rewardOf(entrants[bestTrue()].gain) : isWithheld ? guaranteed : 0;
        uint256 spent = ownerWealth - wealthOf(projectOwner);
        // An overturned claim's fee is the owner's, unless it was the budget's last.
        assertLe(lost + verdictsOnOwner * TASK_FEE, spent);
        assertLe(spent, lost + (verdictsOnOwner + overturns) * TASK_FEE);
        for (uint256 i = 0; i < ENTRANTS; ++i) {
            bool isLost = entrants[i].number != 0 && claimOf(i).status == IHoldout.ClaimStatus.FAILED;
            uint256 balance = wealthOf(entrants[i].payer) - submissions.creditOf(entrants[i].payer, token);
            assertEq(balance, FUNDS - (isLost ? CLAIM_BOND : 0));
            if (isLost) noteLostBond(entrants[i].model);
        }
        noteEnding(isWon);

        isCancelled = false;
        vm.prank(timelock);
        administration.unpause();
    }

    function noteLostBond(Model model) private {
        string[8] memory names =
            ["true", "silent", "overstated", "invalid", "unavailable", "evaluator-breaking", "unscored", "overturned"];
        note(string.concat(names[uint256(model)], " claim lost its bond"));
        note("bond lost");
    }

    function noteEnding(bool isWon) private {
        if (isCancelled) return note("cancelled in time");
        if (!isWon) return note(plan == Plan.UNUSABLE_FILE ? "test set unusable" : "test set withheld");
        note(bestTrue() == RELAYED ? "relayed claim paid" : "true claim paid");
        Entrant storage hostile = entrants[HOSTILE_PAYER];
        if (hostile.number != 0 && hostile.key == entrants[bestTrue()].key) note("paid despite a hostile payer");
        if (plan == Plan.FORGET_FILE_ONCE) note("paid after a second release");
        bool wasDisturbed = hasHappened("period prolonged") || hasHappened("true claim's task expired");
        if (wasDisturbed && hasHappened("bond lost") && hasHappened("owner could not cancel")) {
            note("paid despite owner, rivals and outage");
        }
    }

    function bestTrue() private view returns (uint256) {
        return entrants[0].gain > entrants[1].gain ? 0 : 1;
    }

    function claimOf(uint256 i) private view returns (IHoldout.Claim memory) {
        return holdout.claimsOf(id, entrants[i].number, 1)[0];
    }

    function rewardOf(uint256 gain) private view returns (uint256) {
        return gain >= FULL_GAIN ? PRIZE : guaranteed + (PRIZE - guaranteed) * gain / FULL_GAIN;
    }
}

/// @dev Invariants 21 and 22 of `docs/spec/auditing.md`. Each competition is also checked at its end.
contract PrizesTest is Test {
    struct FuzzSelector {
        address addr;
        bytes4[] selectors;
    }

    uint256 private constant ACTIONS = 10; // one of them disturbs

    PrizeCampaign private campaign;

    function setUp() public {
        campaign = new PrizeCampaign();
        campaign.arrange();
    }

    function invariant_true_best_claim_is_paid_and_false_claims_lose_their_bonds() public view {
        campaign.checkTrueClaims();
        campaign.checkFalseClaims();
    }

    /// @dev Called by forge after each sequence.
    function afterInvariant() public {
        campaign.finish();
        string memory path = vm.envOr("CAMPAIGN_REPORT", "");
        if (bytes(path).length != 0) vm.writeLine(path, campaign.report());
    }

    function targetContracts() public view returns (address[] memory) {
        return oneAddress(address(campaign));
    }

    function targetSelectors() public view returns (FuzzSelector[] memory targets) {
        bytes4[] memory selectors = new bytes4[](ACTIONS);
        for (uint256 i = 0; i < ACTIONS; ++i) {
            selectors[i] = i == 0 ? campaign.actDisturb.selector : campaign.actOutage.selector;
        }
        targets = new FuzzSelector[](1);
        targets[0] = FuzzSelector(address(campaign), selectors);
    }
}
