// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

/// @title The guardian's switch that keeps new funds out of a contract, while the funds in it are paid out as usual.
/// @dev AvsGovernance and each market have their own, so that a faulty market stays closed while its successor runs.
interface IDepositStop {
    /// @notice Stop or resume deposits. GUARDIAN_ROLE only. Unlike a pause, a stop does not expire.
    /// @dev AvsGovernance then rejects new stake, and a market rejects new projects, top-ups and commits. Payments that
    ///      protect funds already at stake remain possible: a competition's budget and bonds, `extend`, and disputes.
    function setDepositsStopped(bool isStopped) external;

    function areDepositsStopped() external view returns (bool);

    event DepositsStoppedChanged(bool isStopped);

    error DepositsStopped();
}
