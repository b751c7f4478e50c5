// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Code, Outcome, ProjectParams, SubmissionStatus} from "../../src/types/Types.sol";
import {PlainToken} from "../support/FakeTokens.sol";
import {MarketTest} from "../support/MarketTest.sol";

/// @dev A token that changes after it was allowed: it blocks an account, and burns a fee on each transfer.
contract ChangingToken is PlainToken {
    error Blocked(address account);

    address private _blocked;
    uint256 private _fee;

    function change(address blocked, uint256 fee) external {
        (_blocked, _fee) = (blocked, fee);
    }

    function _update(address from, address to, uint256 amount) internal override {
        if (to != address(0) && to == _blocked) revert Blocked(to);
        super._update(from, to, amount);
        if (_fee != 0 && from != address(0) && to != address(0)) super._update(to, address(0), _fee);
    }
}

/// @dev Cheap attacks by owners on contributors, and by outsiders on projects.
contract AttacksOnProjectsTest is MarketTest {
    uint64 private constant TASK_BLOCKS = 4 + 3 * 50;

    // ---- an owner tries to get models for free

    /// @dev The pool can pay five rewards, but the budget only one fee after the baseline's. The owner's sock puppet is
    ///      first in the queue, and waits for the others to reveal their models.
    function test_owner_cannot_expose_queued_models_with_a_budget_of_two_fees() public {
        uint40 id = openProject(_poorBudget());
        uint32 puppet = commit(id, bob, "puppet");
        uint32[2] memory hidden = [commit(id, alice, "alicesmodel"), commit(id, carol, "carolsmodel")];
        skipBlocks(1);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.SubmissionNotNext.selector, puppet));
        reveal(id, hidden[0], alice, "alicesmodel");

        reveal(id, puppet, bob, "puppet");
        settleImproved(id);
        vm.expectRevert(IModelSubmission.OpeningFailed.selector);
        reveal(id, hidden[0], alice, "alicesmodel");
        assertEq(market.advance(id, 10), 2);
        for (uint256 i = 0; i < 2; ++i) {
            assertFinal(id, hidden[i], Outcome.CANCELLED);
        }
        assertEq(creditOf(alice), BOND);
        assertEq(creditOf(carol), BOND);
    }

    // ---- an attacker tries to block a project

    /// @dev A submission that no operator can finish still costs the evaluation fee.
    function test_submission_that_never_finishes_costs_the_attacker_the_fee() public {
        uint40 id = openProject();
        uint32 index = submit(id, bob, "neverfinishes");
        settleHead(id, Code.UNFINISHED, 0, 0, 0);
        assertStatus(id, index, SubmissionStatus.REVEALED); // another set of machines tries once more
        market.advance(id, 1);
        vm.expectEmit(address(market));
        emit IModelSubmission.BondSlashed(id, index, FEE);
        settleHead(id, Code.UNFINISHED, 0, 0, 0);
        assertFinal(id, index, Outcome.EXPIRED);
        assertEq(creditOf(bob), BOND - FEE);
        assertEq(creditOf(treasury), FEE);
        assertSolvent();
    }

    /// @dev Only an UNFINISHED certificate for the last task is charged. A pause or offline operators cost nothing.
    function test_bond_is_refunded_if_operators_miss_the_last_deadline() public {
        uint40 id = openProject();
        submit(id, alice, BETTER);
        settleHead(id, Code.UNFINISHED, 0, 0, 0);
        market.advance(id, 1);
        skipBlocks(TASK_BLOCKS);
        expireHead(id);
        assertEq(creditOf(alice), BOND);
        assertEq(creditOf(treasury), 0);
    }

    function test_baseline_that_never_finishes_costs_the_owner_the_fee() public {
        uint40 id = createProject(defaultParams());
        settleHead(id, Code.UNFINISHED, 0, 0, 0);
        market.advance(id, 1);
        settleHead(id, Code.UNFINISHED, 0, 0, 0);
        assertFinal(id, 0, Outcome.EXPIRED);
        assertEq(creditOf(owner), POOL + BUDGET - FEE);
        assertEq(creditOf(treasury), FEE);
        assertSolvent();
    }

    /// @dev Copies of the champion are NOT_IMPROVED. The owner pays for them until the budget has one fee left per
    ///      reward.
    function test_copies_of_the_champion_cannot_drain_the_budget_for_improvements() public {
        ProjectParams memory params = _ownerPaysMisses();
        params.budget = 20 * FEE; // one is the baseline's
        uint40 id = openProject(params);
        for (uint256 i = 0; i < 19; ++i) {
            submit(id, bob, "champion");
            settleMissed(id);
        }
        uint256 rewards = POOL / MAX_REWARD;
        assertEq(market.getProject(id).budgetFree, rewards * FEE);
        assertEq(creditOf(bob), 19 * BOND - rewards * FEE);

        for (uint256 i = 0; i < rewards; ++i) {
            submit(id, alice, BETTER);
            settleImproved(id);
        }
        assertEq(creditOf(alice), rewards * (BOND + MAX_REWARD));
        assertSolvent();
    }

    /// @dev Two accounts keep filling the queue with copies. While they shut others out, each copy costs them its fee.
    function test_attacker_filling_the_queue_with_copies_pays_their_fees() public {
        ProjectParams memory params = _ownerPaysMisses();
        params.budget = 40 * FEE;
        uint40 id = openProject(params);
        address[2] memory puppets = [bob, carol];
        for (uint256 i = 0; i < MAX_PENDING; ++i) {
            commit(id, puppets[i / 2], INITIAL);
        }
        for (uint256 i = 0; i < 10; ++i) {
            vm.prank(alice);
            vm.expectRevert(abi.encodeWithSelector(IModelSubmission.TooManyPending.selector, MAX_PENDING));
            market.commit{value: BOND}(id, "a real improvement");
            skipBlocks(1);
            uint32 head = market.getProject(id).head;
            address puppet = market.getSubmission(id, head).contributor;
            reveal(id, head, puppet, INITIAL);
            settleHead(id, Code.VALID, 10_000, 10_000, 0);
            commit(id, puppet, INITIAL);
        }
        assertEq(creditOf(bob) + creditOf(carol), 10 * (BOND - FEE));
    }

    function test_copy_costs_its_fee_while_half_of_the_queue_is_taken() public {
        uint40 id = openProject(_ownerPaysMisses());
        submit(id, bob, INITIAL);
        commit(id, carol, INITIAL);
        commit(id, carol, BETTER);
        settleMissed(id);
        assertEq(creditOf(bob), BOND - FEE);
        skipBlocks(1);
        reveal(id, 2, carol, INITIAL);
        settleMissed(id);
        assertEq(creditOf(carol), BOND); // more than half of the queue is free
    }

    /// @dev Two accounts fill the queue and never reveal. Each submission costs a fee, and delays the queue by only
    ///      the ten blocks that a plain model gets at its turn.
    function test_unrevealed_commits_filling_the_queue_expire_together_and_lose_a_fee_each() public {
        uint40 id = openProject();
        for (uint256 i = 0; i < MAX_PENDING; ++i) {
            commit(id, i % 2 == 0 ? bob : carol, INITIAL);
        }
        uint256 since = vm.getBlockNumber();
        while (market.getProject(id).head <= MAX_PENDING) {
            skipBlocks(1);
            market.advance(id, 10); // as keepers do
        }
        assertEq(vm.getBlockNumber() - since, UNHURRIED_BLOCKS + 1 + MAX_PENDING * (MIN_TURN_BLOCKS + 1));
        assertEq(creditOf(treasury), MAX_PENDING * FEE);
        assertEq(creditOf(bob) + creditOf(carol), MAX_PENDING * (BOND - FEE));
    }

    // ---- stuck funds

    /// @dev The change affects the blocked account and new deposits, but the market can still pay what it owes.
    function test_market_stays_solvent_if_a_token_changes_its_behaviour() public {
        ChangingToken money = new ChangingToken();
        vm.prank(timelock);
        market.setToken(address(money), TOKEN_MIN_FEE);
        fund(owner, money);
        fund(alice, money);
        asset = address(money);
        uint40 id = openProject();
        submit(id, alice, BETTER);
        settleImproved(id);

        money.change(alice, 1);
        vm.expectRevert(abi.encodeWithSelector(ChangingToken.Blocked.selector, alice));
        vm.prank(alice);
        market.withdraw(address(money), alice);
        vm.prank(alice);
        market.withdraw(address(money), bob);
        assertEq(money.balanceOf(bob), MAX_REWARD + BOND - 1);
        assertEq(money.balanceOf(address(market)), market.escrowOf(address(money)));
    }

    // ---- helpers

    function _poorBudget() private view returns (ProjectParams memory params) {
        params = defaultParams();
        params.pool = 5 * MAX_REWARD;
        params.budget = 2 * FEE;
    }

    function _ownerPaysMisses() private view returns (ProjectParams memory params) {
        params = defaultParams();
        params.ownerPaysMisses = true;
    }
}
