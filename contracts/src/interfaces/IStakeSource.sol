// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

/// @title Reports and slashes stake that is held outside AvsGovernance, such as restaked ETH. The timelock can set one
///        source.
interface IStakeSource {
    /// @notice Return how much of the account's stake can still be slashed for `AvsGovernance.unbondingBlocks`.
    function stakeOf(address account) external view returns (uint96);

    /// @notice Slash `bps` of the account's stake. AvsGovernance only. The source decides where the slashed funds go,
    ///         and AvsGovernance receives none of them.
    function slash(address account, uint16 bps, bytes32 caseId) external;
}
