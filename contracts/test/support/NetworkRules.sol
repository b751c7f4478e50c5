// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IHoldout} from "../../src/interfaces/IHoldout.sol";

/// @dev The competition rules of `contracts/deployments/example.toml`.
function defaultRules() pure returns (IHoldout.Rules memory) {
    return IHoldout.Rules({
        cancelTime: 1 days,
        releaseTime: 7 days,
        idleTime: 90 days,
        backstopTime: 365 days,
        attemptBlocks: 300,
        maxAttempts: 24
    });
}
