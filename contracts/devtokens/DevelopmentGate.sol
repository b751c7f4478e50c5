// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IGate} from "../src/interfaces/IGate.sol";

/// @title A project gate for tests. It is closed until somebody sets a data hash, which then applies to all
///        submissions.
contract DevelopmentGate is IGate {
    bytes32 private _data;

    /// @notice Set the data hash, which opens the gate. Anyone may call.
    function open(bytes32 data) external {
        _data = data;
    }

    /// @inheritdoc IGate
    function dataFor(uint256, uint32) external view returns (bytes32) {
        return _data;
    }
}
