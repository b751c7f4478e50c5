// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {MarketDesk} from "../MarketDesk.sol";
import {IAdministration} from "../interfaces/IAdministration.sol";
import {IAttestationCenter} from "../interfaces/IAttestationCenter.sol";
import {IAvsGovernance} from "../interfaces/IAvsGovernance.sol";
import {IAvsLogic} from "../interfaces/IAvsLogic.sol";
import {IHoldout} from "../interfaces/IHoldout.sol";
import {IModelSubmission} from "../interfaces/IModelSubmission.sol";

/// @title Checks that the contracts of a deployment have each other's correct addresses.
/// @dev The addresses are immutable, and are computed before the contracts are deployed. ModelSubmission is deployed
///      last and its constructor checks them all, so a deployment with a wrong address never gets a market.
///
///      Market m numbers its projects from m · 2³². AttestationCenter has the first market's address as an immutable.
///      It does not know a later market at this point: the timelock admits that market once its code is public.
library Wiring {
    /// @dev Revert with `NotDeployed` or `WrongWiring` at the first mismatch. `firstProject` is m · 2³² for market m.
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

    /// @dev Like `validate`, for the market's own Holdout.
    function validateHoldout(IHoldout holdout, IAdministration administration, address treasury) internal view {
        address where = address(holdout);
        _requireCode("holdout", where);
        _compare(where, "market", address(holdout.market()), address(this));
        _compare(where, "administration", address(holdout.administration()), address(administration));
        _compare(where, "treasury", holdout.treasury(), treasury);
    }

    /// @dev Like `validate`, for the market's desks. Clients must also check their code, as that of the market.
    function validateDesks(MarketDesk projectDesk, MarketDesk offerDesk, MarketDesk.Links memory expected)
        internal
        view
    {
        _validateDesk("projectDesk", projectDesk, expected);
        _validateDesk("offerDesk", offerDesk, expected);
    }

    function _validateDesk(string memory name, MarketDesk desk, MarketDesk.Links memory expected) private view {
        address where = address(desk);
        _requireCode(name, where);
        MarketDesk.Links memory found = desk.links();
        _compare(where, "administration", address(found.administration), address(expected.administration));
        _compare(where, "attestationCenter", address(found.attestationCenter), address(expected.attestationCenter));
        _compare(where, "treasury", found.treasury, expected.treasury);
        _compare(where, "holdout", found.holdout, expected.holdout);
    }

    function _requireCode(string memory name, address where) private view {
        if (where.code.length == 0) revert IModelSubmission.NotDeployed(name, where);
    }

    function _compare(address where, string memory getter, address found, address expected) private pure {
        if (found != expected) revert IModelSubmission.WrongWiring(where, getter, found, expected);
    }
}
