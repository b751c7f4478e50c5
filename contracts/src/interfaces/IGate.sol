// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

/// @title A project's gate, which decides when submissions can be revealed and on which data they are evaluated.
/// @dev Submissions are committed before the data exists and stay hidden until then, so nobody can train on it.
interface IGate {
    /// @notice Return the hash of the data on which a submission is evaluated, or zero if the data is not available
    ///         yet.
    /// @dev ModelSubmission polls until the result is not zero, and then stores it. Each call gets 100,000 gas.
    function dataFor(uint256 projectId, uint32 index) external view returns (bytes32 data);
}
