// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IERC20} from "@openzeppelin/contracts/token/ERC20/IERC20.sol";
import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {DevelopmentToken} from "../../devtokens/DevelopmentToken.sol";
import {DevelopmentWeth} from "../../devtokens/DevelopmentWeth.sol";
import {EigenLayerStandIn as Core} from "../../devtokens/EigenLayerStandIn.sol";
import {RewardsStandIn} from "../../devtokens/RewardsStandIn.sol";
import {EigenLayerAdapter} from "../../src/EigenLayerAdapter.sol";
import {FeeVault} from "../../src/FeeVault.sol";
import {IAvsGovernance} from "../../src/interfaces/IAvsGovernance.sol";
import {EigenSet, IAllocationManager, IRewardsCoordinator, IStrategy} from "../../src/interfaces/IEigenLayer.sol";
import {DelegatorRewards} from "../../src/libraries/operators/DelegatorRewards.sol";
import {GovernanceTest} from "../support/GovernanceTest.sol";

/// @dev The conformance suite of EigenLayerAdapter. It runs on the stand-in, or on a fork of a real deployment if the
///      variables in `docs/reference/contracts/EigenLayerAdapter.md` are set. Operator 0's owner has restaked 100 tokens.
contract EigenLayerTest is GovernanceTest {
    uint96 private constant RESTAKED = 100 ether;
    uint64 private constant ALL = 1e18;
    uint32 private constant ALLOCATION_DELAY = 5;
    uint256 private constant ROUNDING = 10_000; // wei; the real strategies compute with virtual shares

    Core private allocations; // the real managers answer the same calls as the stand-in
    Core private delegation;
    IStrategy private strategy;
    IERC20 private token;
    address private holder;
    address private pauser;
    address private restaker;
    uint256 private shares;
    EigenLayerAdapter private adapter;
    EigenLayerAdapter.Options private options;
    RewardsStandIn private rewards;

    function setUp() public override {
        string memory url = vm.envOr("EIGENLAYER_RPC_URL", "");
        if (bytes(url).length == 0) useStandIn();
        else useFork(url);
        delegation = Core(allocations.delegation());
        token = IERC20(strategy.underlyingToken());
        options = EigenLayerAdapter.Options(rewards, address(new DevelopmentWeth()), false);
        adapter = deployAdapter(governance, treasury);
        vm.prank(timelock);
        governance.setStakeSource(adapter);
        register(0, MIN_STAKE);
        register(1, MIN_STAKE);
        restaker = ownerAt(0);
        restake();
        vm.prank(restaker);
        governance.backOperator(operatorOf(0));
    }

    // ---- deployment

    function test_constructor_reverts_if_the_stake_is_in_another_token() public {
        IAvsGovernance other = replaceGovernance(address(new DevelopmentToken(holder, 1)));
        vm.expectRevert(abi.encodeWithSelector(EigenLayerAdapter.WrongStrategyToken.selector, token));
        this.deployAdapter(other, treasury);
        assertEq(deployAdapter(replaceGovernance(address(token)), treasury).recipient(), treasury);
    }

    function test_constructor_reverts_on_eth_stake_with_a_six_decimal_token() public {
        vm.mockCall(address(token), abi.encodeWithSignature("decimals()"), abi.encode(6));
        vm.expectRevert(abi.encodeWithSelector(EigenLayerAdapter.WrongStrategyToken.selector, token));
        this.deployAdapter(governance, treasury);
    }

    function test_constructor_reverts_if_stake_can_leave_faster_than_unbonding() public {
        uint256 needed = UNBONDING_BLOCKS + EPOCH_BLOCKS;
        bytes memory tooShort = abi.encodeWithSelector(EigenLayerAdapter.ExitDelayTooShort.selector, needed - 1, needed);
        vm.mockCall(address(delegation), abi.encodeCall(Core.minWithdrawalDelayBlocks, ()), abi.encode(needed - 1));
        vm.expectRevert(tooShort);
        this.deployAdapter(governance, treasury);
        vm.clearMockedCalls();
        vm.mockCall(address(allocations), abi.encodeWithSignature("DEALLOCATION_DELAY()"), abi.encode(needed - 1));
        vm.expectRevert(tooShort);
        this.deployAdapter(governance, treasury);
    }

    function test_short_delays_need_a_waiver_that_only_test_networks_accept() public {
        vm.mockCall(address(allocations), abi.encodeWithSignature("DEALLOCATION_DELAY()"), abi.encode(50));
        vm.chainId(11_155_111);
        vm.expectRevert();
        this.deployAdapter(governance, treasury);
        options.allowsShortDelays = true;
        assertTrue(deployAdapter(governance, treasury).allowsShortDelays(), "Sepolia");
        vm.chainId(560_048);
        assertTrue(deployAdapter(governance, treasury).allowsShortDelays(), "Hoodi");
        vm.chainId(1);
        vm.expectRevert(abi.encodeWithSelector(EigenLayerAdapter.NotTestNetwork.selector, 1));
        this.deployAdapter(governance, treasury);
    }

    function test_only_the_timelock_can_update_the_metadata() public {
        vm.expectRevert();
        adapter.updateMetadataURI("https://example.org/other.json");
        vm.expectEmit(address(allocations));
        emit Core.AVSMetadataURIUpdated(address(adapter), "https://example.org/new.json");
        vm.prank(timelock);
        adapter.updateMetadataURI("https://example.org/new.json");
    }

    function test_supportsAVS_is_true_only_for_the_adapter_itself() public view {
        assertTrue(adapter.supportsAVS(address(adapter)), "itself");
        assertFalse(adapter.supportsAVS(address(governance)), "another");
    }

    // ---- membership

    function test_account_that_backs_no_operator_cannot_join() public {
        vm.startPrank(holder);
        delegation.registerAsOperator(address(0), ALLOCATION_DELAY, "");
        vm.expectRevert(abi.encodeWithSelector(EigenLayerAdapter.BacksNoOperator.selector, holder));
        allocations.registerForOperatorSets(holder, Core.Joining(address(adapter), new uint32[](1), ""));
    }

    function test_empty_list_of_sets_neither_joins_nor_leaves() public {
        vm.startPrank(restaker);
        vm.expectRevert(EigenLayerAdapter.WrongOperatorSets.selector);
        allocations.deregisterFromOperatorSets(Core.Leaving(restaker, address(adapter), new uint32[](0)));
        vm.expectRevert(EigenLayerAdapter.WrongOperatorSets.selector);
        allocations.registerForOperatorSets(restaker, Core.Joining(address(adapter), new uint32[](0), ""));
    }

    function test_callbacks_revert_unless_eigenlayer_calls() public {
        bytes memory refusal = abi.encodeWithSelector(EigenLayerAdapter.NotAllocationManager.selector, address(this));
        vm.expectRevert(refusal);
        adapter.registerOperator(restaker, address(adapter), new uint32[](1), "");
        vm.expectRevert(refusal);
        adapter.deregisterOperator(restaker, address(adapter), new uint32[](1));
    }

    function test_member_can_be_removed_only_after_its_exit_and_stays_slashable() public {
        join(ALL);
        slash(0, 1_000, CASE);
        assertEq(adapter.idleMember(), address(0));
        vm.expectRevert(abi.encodeWithSelector(EigenLayerAdapter.StillBacksOperator.selector, restaker));
        adapter.removeMember(restaker);
        exitOperator();
        adapter.removeMember(adapter.idleMember());
        assertFalse(allocations.isMemberOfOperatorSet(restaker, EigenSet(address(adapter), 0)), "member");
        governance.slashBacking(operatorOf(0), CASE);
        assertEq(adapter.pendingRedistributions().length, 1);
    }

    // ---- rewards

    function test_fees_in_eth_are_submitted_as_weth_for_the_last_four_weeks() public {
        join(ALL);
        vm.deal(adapter.vaultOf(restaker), 3 ether);
        uint256 end = startOfInterval(20 weeks);
        vm.warp(end + 1);
        expectReward(options.weth, 3 ether, end - 4 weeks, 4 weeks);
        adapter.forwardFees(restaker, address(0));
        assertEq(IERC20(options.weth).balanceOf(address(rewards)), 3 ether);
        assertEq(adapter.vaultOf(restaker).balance + address(adapter).balance, 0);
    }

    function test_first_reward_covers_only_whole_intervals_of_membership() public {
        uint256 interval = rewards.CALCULATION_INTERVAL_SECONDS();
        uint256 first = startOfInterval(2 * interval);
        vm.warp(first - 1);
        enroll(adapter);
        address vault = adapter.vaultOf(restaker);
        vm.prank(holder);
        assertTrue(token.transfer(vault, 5), "transfer");
        vm.warp(first + interval);
        vm.expectRevert(abi.encodeWithSelector(DelegatorRewards.RewardTooEarly.selector, first + interval + 1));
        adapter.forwardFees(restaker, address(token));
        vm.warp(first + interval + 1);
        expectReward(address(token), 5, first, interval);
        adapter.forwardFees(restaker, address(token));
    }

    function test_fees_can_be_recovered_only_by_their_account_after_it_has_left() public {
        join(ALL);
        FeeVault vault = FeeVault(payable(adapter.vaultOf(restaker)));
        vm.deal(address(vault), 3 ether);
        vm.expectRevert(abi.encodeWithSelector(FeeVault.NotAdapter.selector, address(this)));
        vault.empty(address(0), address(this));
        vm.expectRevert(EigenLayerAdapter.CanForward.selector);
        vm.prank(restaker);
        adapter.recoverFees(address(0));

        leaveTheSet();
        vm.expectRevert(EigenLayerAdapter.CannotForward.selector);
        adapter.forwardFees(restaker, address(0));
        uint256 before = restaker.balance;
        vm.prank(restaker);
        adapter.recoverFees(address(0));
        assertEq(restaker.balance - before, 3 ether);
    }

    function test_recipient_can_claim_the_rewards_that_eigenlayer_refunds() public view {
        assertEq(rewards.claimerFor(address(adapter)), treasury);
    }

    // ---- votes

    function test_stakeOf_counts_stake_once_it_is_allocated_and_registered() public {
        allocate(adapter, ALL);
        enroll(adapter);
        assertEq(adapter.stakeOf(restaker), 0); // the allocation is not in effect yet
        skip(ALLOCATION_DELAY);
        checkNear(adapter.stakeOf(restaker), RESTAKED);
        assertEq(adapter.stakeOf(ownerAt(1)), 0);
    }

    function test_stakeOf_is_zero_if_allocated_but_not_registered() public {
        allocate(adapter, ALL);
        skip(ALLOCATION_DELAY);
        assertEq(adapter.stakeOf(restaker), 0);
    }

    function test_stakeOf_counts_tokens_not_shares() public {
        join(ALL);
        uint256 yield = token.balanceOf(address(strategy)) / 1_000;
        vm.prank(holder);
        assertTrue(token.transfer(address(strategy), yield), "transfer");
        checkNear(adapter.stakeOf(restaker), RESTAKED + RESTAKED / 1_000);
    }

    function test_stakeOf_is_capped_at_96_bits() public {
        join(ALL);
        vm.mockCall(address(strategy), abi.encodePacked(IStrategy.sharesToUnderlyingView.selector), abi.encode(2 ** 96));
        assertEq(adapter.stakeOf(restaker), type(uint96).max);
    }

    function test_queued_deallocation_cuts_voting_weight_at_once_but_stays_slashable() public {
        join(ALL);
        checkRestakedVotes(RESTAKED);
        allocate(adapter, ALL / 4);
        checkRestakedVotes(RESTAKED / 4);
        skip(UNBONDING_BLOCKS);
        checkNear(slashAndRedistribute(1_000), RESTAKED / 10);
        checkRestakedVotes(RESTAKED / 4 * 9 / 10);
    }

    function test_deregistration_ends_voting_weight_at_once_but_stake_stays_slashable() public {
        join(ALL);
        leaveTheSet();
        checkRestakedVotes(0);
        skip(UNBONDING_BLOCKS);
        checkNear(slashAndRedistribute(1_000), RESTAKED / 10);
    }

    function test_queued_withdrawal_cuts_voting_weight_at_once() public {
        join(ALL);
        Core.Withdrawal[] memory withdrawals = new Core.Withdrawal[](1);
        withdrawals[0] = Core.Withdrawal(oneAddress(address(strategy)), new uint256[](1), restaker);
        withdrawals[0].shares[0] = shares / 2;
        vm.prank(restaker);
        delegation.queueWithdrawals(withdrawals);
        checkRestakedVotes(RESTAKED / 2);
    }

    /// @dev Another AVS can slash only the stake allocated to it, and that stake never had votes here.
    function test_stake_shared_with_another_avs_counts_once_before_and_after_its_slash() public {
        EigenLayerAdapter other = deployAdapter(governance, holder);
        allocate(other, ALL * 6 / 10);
        enroll(other);
        vm.expectRevert(Core.InsufficientMagnitude.selector);
        this.allocate(adapter, ALL / 2);
        join(ALL * 4 / 10);
        checkRestakedVotes(RESTAKED * 4 / 10);

        vm.prank(address(governance));
        other.slash(restaker, 10_000, CASE);
        uint256 left = delegation.operatorShares(restaker, address(strategy));
        checkNear(strategy.sharesToUnderlyingView(left), RESTAKED * 4 / 10);
        checkRestakedVotes(RESTAKED * 4 / 10);
        assertEq(other.stakeOf(restaker), 0);
    }

    // ---- slashing

    function test_slash_takes_its_share_of_the_allocation_and_pays_the_recipient() public {
        join(ALL / 2);
        checkNear(slashAndRedistribute(2_000), RESTAKED / 10);
        checkRestakedVotes(RESTAKED * 4 / 10);
    }

    function test_slash_reverts_for_unauthorized_callers() public {
        join(ALL);
        vm.expectRevert(abi.encodeWithSelector(EigenLayerAdapter.NotGovernance.selector, address(this)));
        adapter.slash(restaker, 1, CASE);
    }

    function test_slash_takes_nothing_once_the_stake_is_no_longer_slashable() public {
        join(ALL);
        slash(0, 1_000, CASE);
        leaveTheSet();
        skip(allocations.DEALLOCATION_DELAY() + 1);
        vm.expectEmit(address(adapter));
        emit EigenLayerAdapter.RestakeSlashed(restaker, CASE, 0, 0);
        governance.slashBacking(operatorOf(0), CASE);
    }

    function test_slash_of_a_zero_share_takes_nothing() public {
        join(ALL);
        assertEq(slashAndRedistribute(0), 0);
    }

    // ---- EigenLayer fails

    function test_paused_eigenlayer_delays_the_slash_but_not_sealing_or_exit() public {
        join(ALL);
        vm.prank(pauser);
        allocations.pause(type(uint256).max);
        slash(0, 1_000, CASE);
        vm.expectRevert(Core.CurrentlyPaused.selector);
        governance.slashBacking(operatorOf(0), CASE);
        exitOperator();

        vm.prank(pauser);
        allocations.unpause(0);
        governance.slashBacking(operatorOf(0), CASE);
        checkNear(adapter.stakeOf(restaker), RESTAKED * 9 / 10);
    }

    function test_reverting_eigenlayer_does_not_block_sealing_slashing_or_exit() public {
        join(ALL);
        vm.etch(address(allocations), hex"5f5ffd");
        vm.expectRevert();
        governance.readBacking(operatorOf(0));
        checkNear(sealRestakedVotes(), RESTAKED); // the last reading stays
        slash(0, 1_000, CASE);
        exitOperator();
    }

    // ---- steps

    function deployAdapter(IAvsGovernance of_, address recipient) public returns (EigenLayerAdapter) {
        return new EigenLayerAdapter(of_, IAllocationManager(address(allocations)), strategy, recipient, "", options);
    }

    function allocate(EigenLayerAdapter avs, uint64 magnitude) public {
        Core.AllocationChange[] memory changes = new Core.AllocationChange[](1);
        changes[0] = Core.AllocationChange(EigenSet(address(avs), 0), oneAddress(address(strategy)), new uint64[](1));
        changes[0].magnitudes[0] = magnitude;
        vm.prank(restaker);
        allocations.modifyAllocations(restaker, changes);
    }

    function useStandIn() private {
        deploy();
        holder = makeAddress("holder");
        allocations = new Core(new DevelopmentToken(holder, 2 * RESTAKED));
        strategy = IStrategy(address(allocations));
        rewards = new RewardsStandIn(address(allocations));
    }

    function useFork(string memory url) private {
        vm.createSelectFork(url);
        (uint256 head, uint256 time) = (vm.getBlockNumber(), vm.getBlockTimestamp());
        deploy();
        vm.warp(time);
        vm.roll(head + FIRST_BLOCK); // `deploy` went back to FIRST_BLOCK
        allocations = Core(vm.envAddress("EIGENLAYER_ALLOCATION_MANAGER"));
        strategy = IStrategy(vm.envAddress("EIGENLAYER_STRATEGY"));
        rewards = RewardsStandIn(vm.envAddress("EIGENLAYER_REWARDS_COORDINATOR"));
        holder = vm.envAddress("EIGENLAYER_TOKEN_HOLDER");
        pauser = vm.envAddress("EIGENLAYER_PAUSER");
    }

    function restake() private {
        vm.prank(holder);
        assertTrue(token.transfer(restaker, RESTAKED), "transfer");
        Core deposits = Core(delegation.strategyManager());
        vm.startPrank(restaker);
        delegation.registerAsOperator(address(0), ALLOCATION_DELAY, "");
        token.approve(address(deposits), RESTAKED);
        shares = deposits.depositIntoStrategy(address(strategy), address(token), RESTAKED);
        vm.stopPrank();
    }

    function enroll(EigenLayerAdapter avs) private {
        vm.prank(restaker);
        allocations.registerForOperatorSets(restaker, Core.Joining(address(avs), new uint32[](1), ""));
    }

    function join(uint64 magnitude) private {
        allocate(adapter, magnitude);
        enroll(adapter);
        skip(ALLOCATION_DELAY);
        governance.readBacking(operatorOf(0));
        activate();
        governance.readBacking(operatorOf(0));
        governance.sealOperatorSet();
    }

    function leaveTheSet() private {
        vm.prank(restaker);
        allocations.deregisterFromOperatorSets(Core.Leaving(restaker, address(adapter), new uint32[](1)));
    }

    function exitOperator() private {
        deregister(0);
        sealAfterAnEpoch();
        skip(UNBONDING_BLOCKS);
        complete(0);
        assertEq(destination().balance, MIN_STAKE * 9 / 10);
    }

    /// @dev Return what the recipient got. The operator is topped up first, so that the slash does not jail it.
    function slashAndRedistribute(uint16 bps) private returns (uint256) {
        topUp(0, MIN_STAKE);
        slash(0, bps, CASE);
        governance.slashBacking(operatorOf(0), CASE);
        uint256[] memory pending = adapter.pendingRedistributions();
        for (uint256 i = 0; i < pending.length; ++i) {
            adapter.redistribute(pending[i]);
        }
        assertEq(adapter.pendingRedistributions().length, 0);
        return token.balanceOf(treasury);
    }

    function sealAfterAnEpoch() private returns (uint32) {
        skip(EPOCH_BLOCKS);
        return governance.sealOperatorSet();
    }

    function sealRestakedVotes() private returns (uint256) {
        return governance.sealedSet(sealAfterAnEpoch()).totalStake - recordOf(0).stake - recordOf(1).stake;
    }

    function checkRestakedVotes(uint256 expected) private {
        governance.readBacking(operatorOf(0));
        checkNear(sealRestakedVotes(), expected);
    }

    function startOfInterval(uint256 later) private view returns (uint256 time) {
        time = vm.getBlockTimestamp() + later;
        time -= time % rewards.CALCULATION_INTERVAL_SECONDS();
    }

    function expectReward(address paid, uint256 amount, uint256 start, uint256 duration) private {
        IRewardsCoordinator.Submission memory one;
        (one.weights, one.rewards) = (new IRewardsCoordinator.Weight[](1), new IRewardsCoordinator.Reward[](1));
        one.weights[0] = IRewardsCoordinator.Weight(address(strategy), 1e18);
        one.rewards[0] = IRewardsCoordinator.Reward(restaker, amount);
        (one.token, one.description) = (paid, "Evaluation fees");
        (one.start, one.duration) = (SafeCast.toUint32(start), SafeCast.toUint32(duration));
        vm.expectEmit(true, false, false, true, address(rewards));
        emit RewardsStandIn.OperatorDirectedOperatorSetRewardsSubmissionCreated(
            address(adapter), 0, EigenSet(address(adapter), 0), 0, one
        );
    }

    function checkNear(uint256 actual, uint256 expected) private pure {
        assertLe(actual, expected + ROUNDING);
        assertLe(expected, actual + ROUNDING);
    }
}
