// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {ProjectParams, RewardRule} from "../../src/types/Types.sol";
import {MarketTest} from "../support/MarketTest.sol";

/// @dev The rules that a new project must satisfy, each at its limit and one beyond.
contract ProjectRulesTest is MarketTest {
    string private constant LONGEST = "1234567890123456789012345678901234567890123456789012345678901234"; // 64

    ProjectParams private params;

    function setUp() public override {
        super.setUp();
        params = defaultParams();
    }

    // ---- texts

    /// @dev The characters next to each allowed range, and a text that is not UTF-8.
    function test_validateCid_reverts_on_invalid_characters() public {
        string[6] memory wrong = ["bafk/", "bafk:", "bafk@", "bafk[", "bafk`", "bafk{"];
        for (uint256 i = 0; i < wrong.length; ++i) {
            params.parametersCid = wrong[i];
            _refuseCid();
        }
        params.parametersCid = string(bytes(hex"62616678ff"));
        _refuseCid();
        params.parametersCid = "/afk"; // the first character counts too
        _refuseCid();
        params.parametersCid = "09AZaz";
        _accept();
    }

    function test_every_cid_must_have_1_to_64_characters() public {
        for (uint256 which = 0; which < 4; ++which) {
            params = defaultParams();
            _setText(which, "");
            _refuseCid();
            _setText(which, string.concat(LONGEST, "5"));
            _refuseCid();
            _setText(which, LONGEST);
            _accept();
            _setText(which, "1");
            _accept();
        }
    }

    // ---- all at once

    function test_minimum_value_of_every_parameter_is_accepted() public {
        (params.fee, params.bond, params.budget) = (COIN_MIN_FEE, 2 * COIN_MIN_FEE, 2 * COIN_MIN_FEE);
        (params.maxReward, params.pool) = (1, 1);
        (params.tolerance, params.minGain, params.worseTolerance) = (0, 1, 0);
        (params.rounds, params.alphaPpm, params.quorumBps) = (16, 1, 6_600);
        (params.seedDelay, params.maxAttempts, params.attemptBlocks) = (2, 1, MIN_ATTEMPT_BLOCKS);
        (params.revealBlocks, params.openUntil) = (1, START + 1);
        _accept();
    }

    function test_maximum_value_of_every_parameter_is_accepted() public {
        params.budget = type(uint96).max / 2;
        vm.deal(owner, type(uint96).max);
        (params.tolerance, params.minGain, params.worseTolerance) = (200_000_000, 2_000_000_000, 2_000_000_000);
        (params.rounds, params.alphaPpm, params.quorumBps) = (128, 499_999, 9_000);
        (params.revealBlocks, params.openUntil) = (7_200, START + 15_768_000);
        _accept();
        assertEq(market.getProject(1).minGain, 2_000_000_000);
        assertEq(market.getProject(1).worseTolerance, 2_000_000_000);
    }

    // ---- money

    function test_fee_must_be_at_least_the_minimum_for_its_token() public {
        params.fee = COIN_MIN_FEE - 1;
        _refuse("fee");
        params.token = address(token);
        params.fee = TOKEN_MIN_FEE - 1;
        _refuse("fee");
        params.token = address(token);
        params.fee = TOKEN_MIN_FEE;
        _accept();
    }

    function test_out_of_range_amounts_are_rejected() public {
        params.bond = 2 * FEE - 1;
        _refuse("bond");
        params.budget = 2 * FEE - 1;
        _refuse("budget");
        params.budget = type(uint96).max / 2 + 1;
        _refuse("budget");
        params.maxReward = 0;
        _refuse("maxReward");
        params.pool = MAX_REWARD - 1;
        _refuse("pool");
        // Twice the largest fee does not fit its type: it must not wrap to a small number.
        (params.fee, params.bond, params.budget) = (2 ** 95, type(uint96).max, type(uint96).max);
        _refuse("bond");
    }

    function test_rewardRate_is_required_only_for_linear_rewards() public {
        params.rewardRule = RewardRule.LINEAR;
        _refuse("rewardRate");
        (params.rewardRule, params.rewardRate) = (RewardRule.LINEAR, 1);
        _accept();
    }

    // ---- promotion

    function test_minGain_must_be_positive_and_at_least_ten_times_the_tolerance() public {
        params.minGain = 19; // tolerance 2
        _refuse("minGain");
        params.minGain = 20;
        _accept();
        (params.tolerance, params.minGain) = (0, 0);
        _refuse("minGain");
        (params.tolerance, params.minGain) = (0, -1);
        _refuse("minGain");
        // Ten times the tolerance must not wrap to a small number.
        (params.tolerance, params.minGain) = (type(uint32).max, 2_000_000_000);
        _refuse("minGain");
        (params.tolerance, params.minGain) = (200_000_001, 2_000_000_000);
        _refuse("minGain");
    }

    function test_out_of_range_promotion_parameters_are_rejected() public {
        params.minGain = 2_000_000_001;
        _refuse("minGain");
        params.worseTolerance = -1;
        _refuse("worseTolerance");
        params.worseTolerance = 2_000_000_001;
        _refuse("worseTolerance");
        params.rounds = 15;
        _refuse("rounds");
        params.rounds = 129;
        _refuse("rounds");
        params.alphaPpm = 0;
        _refuse("alphaPpm");
        params.alphaPpm = 500_000;
        _refuse("alphaPpm");
        params.quorumBps = 6_599;
        _refuse("quorumBps");
        params.quorumBps = 9_001;
        _refuse("quorumBps");
    }

    // ---- time

    function test_out_of_range_time_parameters_are_rejected() public {
        params.seedDelay = 1; // the proposer that includes the reveal would know the seed
        _refuse("seedDelay");
        params.maxAttempts = 0;
        _refuse("maxAttempts");
        params.revealBlocks = 0;
        _refuse("revealBlocks");
        params.revealBlocks = 7_201;
        _refuse("revealBlocks");
        params.openUntil = START;
        _refuse("openUntil");
        params.openUntil = START + 15_768_001;
        _refuse("openUntil");
    }

    function test_attemptBlocks_below_the_deployment_minimum_is_rejected() public {
        params.attemptBlocks = MIN_ATTEMPT_BLOCKS - 1;
        _refuse("attemptBlocks");
    }

    /// @dev seedDelay + maxAttempts × attemptBlocks, in blocks. The seed must still be provable at the deadline.
    function test_attemptBlocks_must_keep_a_tasks_lifetime_within_8000_blocks() public {
        _checkLife(50, 3, 2_650);
        _checkLife(2, 1, 7_998);
        _checkLife(5_450, 255, 10);
        (params.seedDelay, params.maxAttempts, params.attemptBlocks) =
        (type(uint16).max, type(uint8).max, type(uint16).max);
        _refuse("attemptBlocks"); // nor does the largest sum wrap
    }

    function test_disputeBlocks_must_be_within_the_deployment_limits() public {
        IModelSubmission.Limits memory limits = defaultLimits();
        limits.minDisputeBlocks = 50;
        market = deployMarket(limits, UNBONDING_BLOCKS);
        params.disputeBlocks = 49;
        _refuse("disputeBlocks");
        params.disputeBlocks = MAX_DISPUTE_BLOCKS + 1;
        _refuse("disputeBlocks");
        params.disputeBlocks = 50;
        _accept();
        params.disputeBlocks = MAX_DISPUTE_BLOCKS;
        _accept();
    }

    // ---- helpers

    function _setText(uint256 which, string memory text) private {
        if (which == 0) params.architectureCid = text;
        if (which == 1) params.parametersCid = text;
        if (which == 2) params.evaluatorCid = text;
        if (which == 3) params.metadataCid = text;
    }

    /// @dev Accept these, and refuse one block more.
    function _checkLife(uint16 seedDelay, uint8 maxAttempts, uint16 attemptBlocks) private {
        (params.seedDelay, params.maxAttempts, params.attemptBlocks) = (seedDelay, maxAttempts, attemptBlocks);
        _accept();
        ++params.seedDelay;
        _refuse("attemptBlocks");
    }

    function _accept() private {
        assertEq(createProject(params), market.projectCount());
    }

    /// @dev Assert that the parameter `name` is rejected, then reset the parameters to their defaults.
    function _refuse(string memory name) private {
        ProjectParams memory refused = params;
        params = defaultParams();
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadParameter.selector, name));
        market.createProject(refused);
    }

    function _refuseCid() private {
        ProjectParams memory refused = params;
        vm.expectRevert(IModelSubmission.BadCid.selector);
        market.createProject(refused);
    }
}
