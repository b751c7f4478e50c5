// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAdministration} from "../interfaces/IAdministration.sol";
import {IAttestationCenter} from "../interfaces/IAttestationCenter.sol";
import {IAvsGovernance} from "../interfaces/IAvsGovernance.sol";
import {IAvsLogic} from "../interfaces/IAvsLogic.sol";
import {IHoldout} from "../interfaces/IHoldout.sol";
import {IModelSubmission} from "../interfaces/IModelSubmission.sol";

/// @title The addresses by which the contracts of one deployment call each other.
/// @dev Each is immutable, and was computed before the contract at it was deployed. ModelSubmission is the last one. Its
///      constructor compares them all, so that no deployment with a wrong address can get a market.
///
///      Market m counts its projects from m · 2³². AttestationCenter names the first market for ever. A later one is not
///      known to it yet: the timelock admits it once everybody can read its code.
library Wiring {
    /// @dev Reverts with `NotDeployed` or `WrongWiring` at the first difference. `firstProject`: the market's m · 2³².
    function validate(
        IAdministration administration,
        IAvsGovernance governance,
        IAttestationCenter center,
        IAvsLogic avsLogic,
        address treasury,
        uint256 firstProject
    ) internal view {
        _requireCode("administration", address(administration));
        _requireCode("governance", address(governance));
        _requireCode("attestationCenter", address(center));
        _requireCode("avsLogic", address(avsLogic));

        address where = address(administration);
        _compare(where, "attestationCenter", address(administration.attestationCenter()), address(center));

        where = address(governance);
        _compare(where, "administration", address(governance.administration()), address(administration));
        _compare(where, "attestationCenter", address(governance.attestationCenter()), address(center));

        where = address(avsLogic);
        _compare(where, "attestationCenter", avsLogic.attestationCenter(), address(center));
        _compare(where, "modelSubmission", address(avsLogic.modelSubmission()), address(this));

        where = address(center);
        _compare(where, "administration", address(center.administration()), address(administration));
        _compare(where, "governance", address(center.governance()), address(governance));
        _compare(where, "treasury", center.treasury(), treasury);
        if (firstProject != 0) return;
        _compare(where, "avsLogic", address(center.avsLogic()), address(avsLogic));
        _compare(where, "modelSubmission", address(center.modelSubmission()), address(this));
    }

    /// @dev As `validate`, for the market's own Holdout.
    function validateHoldout(IHoldout holdout, IAdministration administration, address treasury) internal view {
        address where = address(holdout);
        _requireCode("holdout", where);
        _compare(where, "market", address(holdout.market()), address(this));
        _compare(where, "administration", address(holdout.administration()), address(administration));
        _compare(where, "treasury", holdout.treasury(), treasury);
    }

    function _requireCode(string memory name, address where) private view {
        if (where.code.length == 0) revert IModelSubmission.NotDeployed(name, where);
    }

    function _compare(address where, string memory getter, address found, address expected) private pure {
        if (found != expected) revert IModelSubmission.WrongWiring(where, getter, found, expected);
    }
}
