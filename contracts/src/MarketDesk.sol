// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAdministration} from "./interfaces/IAdministration.sol";
import {IAttestationCenter} from "./interfaces/IAttestationCenter.sol";
import {MarketStorage} from "./MarketStorage.sol";

/// @title Base of the contracts that ModelSubmission delegatecalls, because a contract is limited to 24,576 bytes.
/// @dev `IModelSubmission` documents each of their functions. Direct calls revert, except for `links`, because a desk's
///      own storage has no tokens and no projects.
abstract contract MarketDesk is MarketStorage {
    /// @dev The constructor's arguments, which ModelSubmission compares with its own.
    struct Links {
        IAdministration administration;
        IAttestationCenter attestationCenter;
        address treasury;
        address holdout;
    }

    IAdministration internal immutable _administration;
    IAttestationCenter internal immutable _attestationCenter;
    address internal immutable _treasury;
    address internal immutable _holdout;

    constructor(
        IAdministration administration,
        IAttestationCenter attestationCenter,
        // slither-disable-next-line missing-zero-check ModelSubmission checks it.
        address treasury,
        // slither-disable-next-line missing-zero-check ModelSubmission checks it.
        address holdout
    ) {
        _administration = administration;
        _attestationCenter = attestationCenter;
        _treasury = treasury;
        _holdout = holdout;
    }

    function links() external view returns (Links memory) {
        return Links(_administration, _attestationCenter, _treasury, _holdout);
    }
}
