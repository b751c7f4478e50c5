// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

/// @title The access control roles. The timelock grants and revokes them, and itself holds ADMISSION and PARAMETERS.
library Roles {
    bytes32 internal constant ADMISSION = keccak256("ADMISSION_ROLE"); // admits, expels and ejects operators
    bytes32 internal constant PARAMETERS = keccak256("PARAMETERS_ROLE"); // sets parameters, tokens and the hook
    bytes32 internal constant GUARDIAN = keccak256("GUARDIAN_ROLE"); // pauses, and stops deposits
    bytes32 internal constant RESOLVER = keccak256("RESOLVER_ROLE"); // rules on disputes
}
