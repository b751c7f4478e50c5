// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {Ranking} from "../../src/libraries/projects/Ranking.sol";
import {Test} from "../support/Test.sol";

contract RankingTest is Test {
    using Ranking for Ranking.Queue;

    uint32 private constant COUNT = 12;

    Ranking.Queue private queue;

    function testFuzz_removeBest__any_claims__in_order(uint32[COUNT] memory gains, uint40[COUNT] memory times) public {
        addAll(gains, times);
        assertOrder(gains, times);
    }

    function testFuzz_removeBest__many_ties__in_order(uint32[COUNT] memory gains, uint40[COUNT] memory times) public {
        for (uint256 i = 0; i < COUNT; ++i) {
            (gains[i], times[i]) = (gains[i] % 2, times[i] % 2);
        }
        addAll(gains, times);
        assertOrder(gains, times);
    }

    function testFuzz_raised_claims_are_removed_in_order(
        uint32[COUNT] memory gains,
        uint40[COUNT] memory times,
        uint32[30] memory raises
    ) public {
        addAll(gains, times);
        for (uint256 i = 0; i < raises.length; ++i) {
            uint32 moved = raises[i] % COUNT;
            bool isRaised = queue.raise(moved + 1, raises[i], times[moved]);
            assertTrue(isRaised == raises[i] > gains[moved], "only a higher gain raises a claim");
            if (isRaised) gains[moved] = raises[i];
        }
        assertOrder(gains, times);
    }

    function addAll(uint32[COUNT] memory gains, uint40[COUNT] memory times) private {
        for (uint32 i = 0; i < COUNT; ++i) {
            queue.add(i + 1, gains[i], times[i]);
        }
    }

    /// @dev The order is strict, so COUNT ordered numbers are each claim once.
    function assertOrder(uint32[COUNT] memory gains, uint40[COUNT] memory times) private {
        uint256 last = queue.removeBest() - 1;
        for (uint256 i = 1; i < COUNT; ++i) {
            uint256 next = queue.best() - 1;
            assertEq(queue.removeBest(), next + 1);
            if (gains[last] != gains[next]) assertTrue(gains[last] > gains[next], "higher gain first");
            else if (times[last] != times[next]) assertTrue(times[last] < times[next], "earlier registration first");
            else assertTrue(last < next, "earlier claim first");
            last = next;
        }
        assertEq(uint256(queue.best()), 0);
    }
}
