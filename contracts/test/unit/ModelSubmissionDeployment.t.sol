// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {ModelSubmission} from "../../src/ModelSubmission.sol";
import {IAvsGovernance} from "../../src/interfaces/IAvsGovernance.sol";
import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {MarketTest} from "../support/MarketTest.sol";

/// @dev The constructor's validation, and the values that it stores.
contract ModelSubmissionDeploymentTest is MarketTest {
    function test_constructor_stores_its_arguments() public {
        IAvsGovernance governance = wireMarket(UNBONDING_BLOCKS);
        vm.expectEmit();
        emit IModelSubmission.TokenChanged(COIN, COIN_MIN_FEE);
        ModelSubmission deployed = newMarket(governance, address(center), address(center), defaultLimits());

        assertEq(address(deployed.administration()), address(administration));
        assertEq(deployed.avsLogic(), address(center));
        assertEq(address(deployed.attestationCenter()), address(center));
        assertEq(deployed.treasury(), treasury);
        assertEq(deployed.holdout(), address(holdout));
        assertEq(deployed.ESCROW_GRACE(), 7 days);
        assertEq(deployed.projectCount(), 0);
        assertEq(deployed.minFeeOf(COIN), COIN_MIN_FEE);
        assertEq(abi.encode(deployed.limits()), abi.encode(defaultLimits()));
    }

    function test_constructor_reverts_without_a_treasury() public {
        IAvsGovernance governance = wireMarket(UNBONDING_BLOCKS);
        treasury = address(0);
        vm.expectRevert(IModelSubmission.ZeroAddress.selector);
        newMarket(governance, address(center), address(center), defaultLimits());
    }

    function test_constructor_reverts_on_a_zero_limit() public {
        IModelSubmission.Limits memory limits = defaultLimits();
        limits.maxPending = 0;
        _expectBad(limits, UNBONDING_BLOCKS, "maxPending");

        limits = defaultLimits();
        limits.maxPendingPerAccount = 0;
        _expectBad(limits, UNBONDING_BLOCKS, "maxPendingPerAccount");

        limits = defaultLimits();
        limits.openTimeout = 0;
        _expectBad(limits, UNBONDING_BLOCKS, "openTimeout");

        limits = defaultLimits();
        limits.minAttemptBlocks = 0;
        _expectBad(limits, UNBONDING_BLOCKS, "minAttemptBlocks");

        limits = defaultLimits();
        limits.resolveBlocks = 0;
        _expectBad(limits, UNBONDING_BLOCKS, "resolveBlocks"); // nobody could rule in time
        limits.maxDisputeBlocks = 0;
        deployMarket(limits, UNBONDING_BLOCKS);
    }

    function test_constructor_requires_minDisputeBlocks_at_most_maxDisputeBlocks() public {
        IModelSubmission.Limits memory limits = defaultLimits();
        limits.minDisputeBlocks = MAX_DISPUTE_BLOCKS + 1;
        _expectBad(limits, UNBONDING_BLOCKS, "minDisputeBlocks");
        limits.minDisputeBlocks = MAX_DISPUTE_BLOCKS;
        deployMarket(limits, UNBONDING_BLOCKS);
    }

    /// @dev A signer of a verdict must still have its stake here when a dispute of it ends: 8,000 + 1,000 + 300 blocks.
    function test_constructor_requires_the_longest_dispute_to_fit_the_unbonding_period() public {
        deployMarket(defaultLimits(), UNBONDING_BLOCKS);
        _expectBad(defaultLimits(), UNBONDING_BLOCKS - 1, "maxDisputeBlocks");

        IModelSubmission.Limits memory limits = defaultLimits();
        limits.maxDisputeBlocks = MAX_DISPUTE_BLOCKS + 1;
        _expectBad(limits, UNBONDING_BLOCKS, "maxDisputeBlocks");
        limits = defaultLimits();
        limits.resolveBlocks = RESOLVE_BLOCKS + 1;
        _expectBad(limits, UNBONDING_BLOCKS, "maxDisputeBlocks");
    }

    /// @dev The largest limits do not wrap to a small sum.
    function test_constructor_sums_the_largest_limits_without_overflow() public {
        IModelSubmission.Limits memory limits = defaultLimits();
        limits.maxDisputeBlocks = type(uint24).max;
        limits.resolveBlocks = type(uint24).max;
        uint64 longest = 8_000 + 2 * uint64(type(uint24).max);
        _expectBad(limits, longest - 1, "maxDisputeBlocks");
        deployMarket(limits, longest);
    }

    function _expectBad(IModelSubmission.Limits memory limits, uint64 unbonding, string memory name) private {
        IAvsGovernance governance = wireMarket(unbonding);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadParameter.selector, name));
        newMarket(governance, address(center), address(center), limits);
    }
}
