// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Need} from "../../src/types/Market.sol";
import {FeeShare, ProjectParams} from "../../src/types/Types.sol";
import {FakeAttestationCenter} from "../support/FakeAttestationCenter.sol";
import {MarketTest} from "../support/MarketTest.sol";

/// @dev The views that contributors and keepers use, project ids in a second market, and crediting many fees at once.
contract ModelSubmissionReadersTest is MarketTest {
    // ---- before a commit

    function test_coveredEntries_is_limited_by_the_scarcer_of_pool_and_budget() public {
        ProjectParams memory params = defaultParams();
        params.pool = 3 * MAX_REWARD;
        params.budget = 3 * FEE;
        uint40 id = openProject(params);
        assertEq(market.coveredEntries(id), 2); // the baseline cost one fee
        submit(id, alice, BETTER);
        assertEq(market.coveredEntries(id), 1);
        vm.prank(outsider);
        market.topUp{value: 5 * FEE}(id, 0, 5 * FEE);
        assertEq(market.coveredEntries(id), 2);
    }

    // ---- while a submission waits

    function test_waitOf_returns_what_the_queue_head_needs_and_its_deadline() public {
        uint40 id = openProject();
        _expectWait(id, 1, Need.NOTHING, 0);
        uint32 index = commit(id, alice, BETTER);
        _expectWait(id, index, Need.NOTHING, 0);
        skipBlocks(UNHURRIED_BLOCKS + 1);
        market.advance(id, 1);
        uint256 until = vm.getBlockNumber() + MIN_TURN_BLOCKS;
        _expectWait(id, index, Need.REVEAL, until);
        center.setMood(FakeAttestationCenter.Mood.REFUSING);
        market.advance(id, 1);
        _expectWait(id, index, Need.OPERATORS, vm.getBlockNumber() + OPEN_TIMEOUT);
        center.setMood(FakeAttestationCenter.Mood.WILLING);
        reveal(id, index, alice, BETTER);
        _expectWait(id, index, Need.NOTHING, 0);
    }

    function test_waitOf_reports_no_wait_before_the_second_task_opens() public {
        uint40 id = createProject(defaultParams());
        expireHead(id);
        _expectWait(id, 0, Need.NOTHING, 0);
    }

    function test_latestTaskOf_returns_zero_then_the_first_then_the_second_task() public {
        uint40 id = openProject();
        uint32 index = commit(id, alice, BETTER);
        assertEq(market.latestTaskOf(id, index), bytes32(0));
        skipBlocks(1);
        reveal(id, index, alice, BETTER);
        assertEq(market.latestTaskOf(id, index), taskOf(id, index, 0));
        expireHead(id);
        market.advance(id, 1);
        assertEq(market.latestTaskOf(id, index), taskOf(id, index, 1));
    }

    // ---- a second market

    function test_project_ids_of_a_later_market_count_from_its_firstProject() public {
        IModelSubmission.Limits memory limits = defaultLimits();
        limits.firstProject = 2 ** 32;
        deployCenter();
        market = deployMarket(limits, UNBONDING_BLOCKS);
        assertEq(createProject(defaultParams()), 2 ** 32 + 1);
        assertEq(market.projectCount(), 1);
    }

    function test_firstProject_that_is_not_a_valid_market_offset_is_rejected() public {
        IModelSubmission.Limits memory limits = defaultLimits();
        limits.firstProject = 2 ** 32 + 1;
        deployCenter();
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadParameter.selector, "firstProject"));
        this.deployWith(limits);
    }

    /// @dev External, so that a test can expect the constructor's revert.
    function deployWith(IModelSubmission.Limits memory limits) external {
        deployMarket(limits, UNBONDING_BLOCKS);
    }

    // ---- fees

    function test_payOperator_adds_fees_in_the_same_token_to_one_credit() public {
        uint40 id = openProject();
        submit(id, alice, BETTER);
        settleMissed(id);
        FeeShare[] memory shares = new FeeShare[](2);
        shares[0] = attesterShare(id, true, 30);
        shares[1] = attesterShare(id, true, 7);
        vm.recordLogs();
        center.payOperator(attester, shares);
        assertEq(vm.getRecordedLogs().length, 1);
        assertEq(creditOf(attester), 150 + 35);
    }

    function _expectWait(uint40 id, uint32 index, Need need, uint256 until) private view {
        (uint32 head, Need found, uint256 end) = market.waitOf(id);
        assertEq(head, index);
        assertEq(uint256(found), uint256(need));
        assertEq(end, until);
    }
}
