// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {Code, Outcome, ProjectParams, RewardRule, Verdict} from "../../src/types/Types.sol";
import {FakeAttestationCenter} from "../support/FakeAttestationCenter.sol";
import {MarketTest} from "../support/MarketTest.sol";

/// @dev The protocol's outcome table, exact to the unit: each row with a paid aggregator and without, with the
///      whole set's signature and with absent stake.
abstract contract OutcomeRows is MarketTest {
    uint256 private constant CERTIFICATES = 4;

    /// @dev The expected payments for one outcome. `treasury` excludes the share of absent signers.
    struct Row {
        Outcome outcome;
        uint256 contributor;
        uint256 poolSpent;
        uint256 budgetSpent;
        uint256 treasury;
    }

    /// @dev One way of certifying a task, and the expected split of FEE = 1,003. `dust` is what rounding the three
    ///      attesters' shares leaves.
    struct Certified {
        bool isAggregatorPaid;
        uint96[3] stakes; // of TOTAL = 100
        uint256[3] attesters;
        uint256 aggregator;
        uint256 unearned;
        uint256 dust;
    }

    struct Numbers {
        Code code;
        int64 champion;
        int64 challenger;
        int64 lowerBound;
    }

    address[3] private attesters;
    uint40 private projectId;
    bool private isGated;

    function setUp() public override {
        super.setUp();
        asset = money();
        attesters = [attester, makeAddress("second attester"), makeAddress("third attester")];
        accounts.push(attesters[1]);
        accounts.push(attesters[2]);
    }

    /// @dev The token in which the rows are paid.
    function money() internal view virtual returns (address);

    // ---- evaluated

    function test_improved_payouts_match_the_outcome_table() public {
        Numbers memory gain = Numbers(Code.VALID, 10_000, 15_000, 4_000);
        _checkRow(defaultParams(), gain, Row(Outcome.IMPROVED, BOND + MAX_REWARD, MAX_REWARD, FEE, 0));
    }

    /// @dev The reward has left the pool, and comes to the contributor later.
    function test_improved_payouts_with_a_withheld_reward_match_the_outcome_table() public {
        Numbers memory gain = Numbers(Code.VALID, 10_000, 15_000, 4_000);
        _checkRow(disputable(), gain, Row(Outcome.IMPROVED, BOND, MAX_REWARD, FEE, 0));
    }

    function test_improved_payouts_with_a_linear_reward_match_the_outcome_table() public {
        ProjectParams memory params = defaultParams();
        (params.rewardRule, params.rewardRate) = (RewardRule.LINEAR, RATE);
        Numbers memory gain = Numbers(Code.VALID, 10_000, 15_000, 4_000);
        _checkRow(params, gain, Row(Outcome.IMPROVED, BOND + 52_000, 52_000, FEE, 0));
    }

    function test_not_improved_payouts_match_the_outcome_table() public {
        Numbers memory miss = Numbers(Code.VALID, 10_000, 10_500, 999);
        _checkRow(defaultParams(), miss, Row(Outcome.NOT_IMPROVED, BOND - FEE, 0, 0, 0));
    }

    function test_not_improved_payouts_match_the_outcome_table_when_the_owner_pays_the_fee() public {
        Numbers memory miss = Numbers(Code.VALID, 10_000, 10_500, 999);
        _checkRow(_ownerPaysMisses(), miss, Row(Outcome.NOT_IMPROVED, BOND, 0, FEE, 0));
    }

    function test_worse_payouts_match_the_outcome_table() public {
        Numbers memory loss = Numbers(Code.VALID, 10_000, 5_000, -8_000);
        _checkRow(defaultParams(), loss, Row(Outcome.WORSE, BOND - FEE, 0, 0, 0));
        // The owner pays only for NOT_IMPROVED.
        _checkRow(_ownerPaysMisses(), loss, Row(Outcome.WORSE, BOND - FEE, 0, 0, 0));
    }

    /// @dev The numbers of an evaluation that is not VALID are ignored.
    function test_invalid_payouts_match_the_outcome_table() public {
        Numbers memory gain = Numbers(Code.INVALID, 0, 1_000_000, 900_000);
        _checkRow(defaultParams(), gain, Row(Outcome.INVALID, BOND - FEE, 0, 0, 0));
        _checkRow(_ownerPaysMisses(), gain, Row(Outcome.INVALID, BOND - FEE, 0, 0, 0));
    }

    function test_unavailable_payouts_match_the_outcome_table() public {
        Numbers memory gain = Numbers(Code.UNAVAILABLE, 0, 1_000_000, 900_000);
        _checkRow(defaultParams(), gain, Row(Outcome.UNAVAILABLE, BOND - FEE, 0, 0, 0));
        _checkRow(_ownerPaysMisses(), gain, Row(Outcome.UNAVAILABLE, BOND - FEE, 0, 0, 0));
    }

    function test_evaluator_failed_payouts_match_the_outcome_table() public {
        Numbers memory gain = Numbers(Code.EVALUATOR_FAILED, 0, 1_000_000, 900_000);
        _checkRow(defaultParams(), gain, Row(Outcome.EVALUATOR_FAILED, BOND, 0, FEE, 0));
    }

    // ---- not evaluated

    function test_expired_payouts_match_the_outcome_table_after_one_reopening() public {
        _start();
        uint32 index = submit(projectId, alice, BETTER);
        expireHead(projectId);
        market.advance(projectId, 1);
        expireHead(projectId);
        _assertUnevaluated(index, Row(Outcome.EXPIRED, BOND, 0, 0, 0));
    }

    function test_cancelled_payouts_match_the_outcome_table_when_no_task_can_open() public {
        _start();
        center.setMood(FakeAttestationCenter.Mood.REFUSING);
        uint32 index = commit(projectId, alice, BETTER);
        waitOutHead(projectId);
        market.advance(projectId, 1);
        _assertUnevaluated(index, Row(Outcome.CANCELLED, BOND, 0, 0, 0));
    }

    function test_cancelled_payouts_match_the_outcome_table_when_the_second_task_cannot_open() public {
        _start();
        uint32 index = submit(projectId, alice, BETTER);
        expireHead(projectId);
        center.setMood(FakeAttestationCenter.Mood.REFUSING);
        waitOutHead(projectId);
        market.advance(projectId, 1);
        _assertUnevaluated(index, Row(Outcome.CANCELLED, BOND, 0, 0, 0));
    }

    /// @dev bob's submission fails the evaluator; alice's is cancelled, and stays hidden.
    function test_cancelled_payouts_match_the_outcome_table_when_the_project_is_suspended() public {
        _start();
        submit(projectId, bob, "bafybob");
        uint32 index = commit(projectId, alice, BETTER);
        settleHead(projectId, Code.EVALUATOR_FAILED, 0, 0, 0);
        market.advance(projectId, 1);
        _assertAlice(index, Row(Outcome.CANCELLED, BOND, 0, FEE, 0), 0);
    }

    function test_worse_and_invalid_cost_the_bond_behind_a_gate() public {
        isGated = true;
        Numbers memory loss = Numbers(Code.VALID, 10_000, 5_000, -8_000);
        _checkRow(_ownerPaysMisses(), loss, Row(Outcome.WORSE, 0, 0, 0, BOND - FEE));
        Numbers memory gain = Numbers(Code.INVALID, 0, 1_000_000, 900_000);
        _checkRow(_ownerPaysMisses(), gain, Row(Outcome.INVALID, 0, 0, 0, BOND - FEE));
    }

    function test_unrevealed_payouts_match_the_outcome_table() public {
        _start();
        uint32 index = commit(projectId, alice, BETTER);
        waitOutHead(projectId);
        market.advance(projectId, 1);
        _assertUnevaluated(index, Row(Outcome.UNREVEALED, BOND - FEE, 0, 0, FEE));
    }

    // ---- baseline

    function test_baseline_payouts_match_the_outcome_table() public {
        for (uint256 way = 0; way < CERTIFICATES; ++way) {
            uint256 before = vm.snapshotState();
            Certified memory certified = _certified(way);
            projectId = createProject(defaultParams());
            center.settle(_verdictBy(certified, Numbers(Code.VALID, 0, 0, 0)));
            _payAttesters(certified);
            assertFree(projectId, POOL, BUDGET - FEE);
            assertEq(creditOf(treasury), certified.unearned);
            assertEq(creditOf(performer), PERFORMER_FEE);
            assertEq(creditOf(aggregator), certified.aggregator);
            assertEq(center.unclaimedIn(asset), certified.dust);
            assertSolvent();

            projectId = createProject(defaultParams());
            center.settle(_verdictBy(certified, Numbers(Code.INVALID, 0, 0, 0)));
            assertEq(creditOf(owner), POOL + BUDGET - FEE);
            assertSolvent();
            vm.revertToState(before);
        }
    }

    // ---- helpers

    /// @dev Check one evaluated row for every way of certifying it.
    function _checkRow(ProjectParams memory params, Numbers memory numbers, Row memory row) private {
        for (uint256 way = 0; way < CERTIFICATES; ++way) {
            uint256 before = vm.snapshotState();
            Certified memory certified = _certified(way);
            projectId = isGated ? openGatedProject(params) : openProject(params);
            uint32 index = submit(projectId, alice, BETTER);
            center.settle(_verdictBy(certified, numbers));

            _assertAlice(index, row, certified.unearned);
            _assertOperators(certified);
            assertEq(row.contributor + row.treasury + FEE + _withheld(index), BOND + row.poolSpent + row.budgetSpent);
            vm.revertToState(before);
        }
    }

    function _certified(uint256 way) private pure returns (Certified memory) {
        if (way == 0) return Certified(true, [uint96(50), 30, 20], [uint256(251), 150, 100], 250, 0, 2);
        if (way == 1) return Certified(false, [uint96(50), 30, 20], [uint256(376), 225, 150], 0, 0, 2);
        if (way == 2) return Certified(true, [uint96(33), 27, 20], [uint256(165), 135, 100], 200, 151, 2);
        return Certified(false, [uint96(33), 27, 20], [uint256(248), 203, 150], 0, 151, 1);
    }

    function _verdictBy(Certified memory certified, Numbers memory numbers)
        private
        view
        returns (Verdict memory verdict)
    {
        verdict = verdictOf(projectId, numbers.code, numbers.champion, numbers.challenger, numbers.lowerBound);
        verdict.signedStake = certified.stakes[0] + certified.stakes[1] + certified.stakes[2];
        verdict.signedShare = shareOfTotal(verdict.signedStake);
        verdict.isAggregatorPaid = certified.isAggregatorPaid;
    }

    function _start() private {
        projectId = openProject();
    }

    function _ownerPaysMisses() private view returns (ProjectParams memory params) {
        params = defaultParams();
        params.ownerPaysMisses = true;
    }

    /// @dev Assert the payments between alice, the owner and the treasury. The baseline's fee was paid earlier.
    function _assertAlice(uint32 index, Row memory row, uint256 unearned) private view {
        assertFinal(projectId, index, row.outcome);
        assertEq(creditOf(alice), row.contributor);
        assertEq(creditOf(treasury), row.treasury + unearned);
        assertEq(creditOf(owner), 0);
        assertFree(projectId, POOL - row.poolSpent, BUDGET - FEE - row.budgetSpent);
        assertSolvent();
    }

    /// @dev Assert the operators' earnings, on top of the baseline's fee, which the whole set certified.
    function _assertOperators(Certified memory certified) private {
        assertEq(creditOf(performer), PERFORMER_FEE + PERFORMER_FEE);
        assertEq(creditOf(aggregator), AGGREGATOR_FEE + certified.aggregator);
        assertEq(creditOf(address(0)), 0);
        _payAttesters(certified);
        assertEq(center.unclaimedIn(asset), ATTESTERS_FEE + certified.dust);
        assertSolvent();
        uint256 paid = certified.attesters[0] + certified.attesters[1] + certified.attesters[2];
        assertEq(PERFORMER_FEE + certified.aggregator + paid + certified.dust + certified.unearned, FEE);
    }

    function _payAttesters(Certified memory certified) private {
        for (uint256 i = 0; i < 3; ++i) {
            payAttester(attesters[i], projectId, certified.isAggregatorPaid, certified.stakes[i]);
            assertEq(creditOf(attesters[i]), certified.attesters[i]);
        }
    }

    /// @dev No operator earns from a submission that was not evaluated.
    function _assertUnevaluated(uint32 index, Row memory row) private view {
        _assertAlice(index, row, 0);
        assertEq(creditOf(performer), PERFORMER_FEE);
        assertEq(creditOf(aggregator), AGGREGATOR_FEE);
        assertEq(center.unclaimedIn(asset), ATTESTERS_FEE);
    }

    function _withheld(uint32 index) private view returns (uint256) {
        return market.withheldReward(projectId, index).reward;
    }
}

contract OutcomeRowsInCoinTest is OutcomeRows {
    function money() internal pure override returns (address) {
        return COIN;
    }
}

contract OutcomeRowsInTokenTest is OutcomeRows {
    function money() internal view override returns (address) {
        return address(token);
    }
}
