// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {ReentrancyGuardTransient} from "@openzeppelin/contracts/utils/ReentrancyGuardTransient.sol";

import {Market} from "./types/Market.sol";

/// @title The storage of ModelSubmission, on which its desks run their code. None of them may declare any other.
abstract contract MarketStorage is ReentrancyGuardTransient {
    Market internal _market;
    /// @dev The current block number if this transaction has made a commit. A transaction must not both commit and
    ///      reveal, because an attacker could copy both from the mempool and front-run it. The flag is transient
    ///      because a stored block number would reject honest reveals: clients simulate them in the latest block, which
    ///      is the block of the commit.
    // slither-disable-next-line uninitialized-state,unused-state ModelSubmission writes it, and OfferDesk reads it.
    uint256 internal transient _committedAt;
}
