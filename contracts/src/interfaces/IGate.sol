// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

/// @title Says from when on a project's submissions may be shown, and on which data they are evaluated then.
/// @dev Entries wait hidden, so that nobody can have trained on data which does not exist yet.
interface IGate {
    /// @notice Return the hash that names the data for a submission; zero while the data are not there.
    /// @dev ModelSubmission asks until it gets an answer, and keeps that answer. A call gets 100,000 gas.
    function dataFor(uint256 projectId, uint32 index) external view returns (bytes32 data);
}
