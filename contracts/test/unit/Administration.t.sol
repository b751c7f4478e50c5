// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {
    IAccessControlDefaultAdminRules
} from "@openzeppelin/contracts/access/extensions/IAccessControlDefaultAdminRules.sol";
import {IAccessControl} from "@openzeppelin/contracts/access/IAccessControl.sol";

import {Administration} from "../../src/Administration.sol";
import {IAdministration} from "../../src/interfaces/IAdministration.sol";
import {IAttestationCenter} from "../../src/interfaces/IAttestationCenter.sol";
import {Roles} from "../../src/libraries/Roles.sol";
import {FakeAttestationCenter} from "../support/FakeAttestationCenter.sol";
import {Test} from "../support/Test.sol";

/// @dev Times are constants, because the compiler may reuse a `block.timestamp` from before a `vm.warp`.
contract AdministrationTest is Test {
    uint48 private constant START = 1_700_000_000;
    uint64 private constant UNTIL = START + 7 days;
    uint48 private constant TRANSFER_DELAY = 3 days;

    address private timelock = makeAddress("timelock");
    address private guardian = makeAddress("guardian");
    address private resolver = makeAddress("resolver");
    address private outsider = makeAddress("outsider");
    FakeAttestationCenter private center;
    Administration private administration;

    function setUp() public {
        vm.warp(START);
        center = new FakeAttestationCenter();
        administration =
            new Administration(timelock, guardian, resolver, TRANSFER_DELAY, IAttestationCenter(address(center)));
    }

    // ---- roles

    function test_role_names_match_the_documentation() public pure {
        assertEq(Roles.ADMISSION, keccak256("ADMISSION_ROLE"));
        assertEq(Roles.PARAMETERS, keccak256("PARAMETERS_ROLE"));
        assertEq(Roles.GUARDIAN, keccak256("GUARDIAN_ROLE"));
        assertEq(Roles.RESOLVER, keccak256("RESOLVER_ROLE"));
    }

    function test_constructor_grants_each_role_once() public view {
        assertEq(administration.defaultAdmin(), timelock);
        assertEq(administration.defaultAdminDelay(), TRANSFER_DELAY);
        checkRoles(timelock, true, true, false, false);
        checkRoles(guardian, false, false, true, false);
        checkRoles(resolver, false, false, false, true);
        checkRoles(address(this), false, false, false, false); // the deployer keeps none
        assertFalse(administration.isPaused(), "running");
        assertEq(administration.pausedUntil(), 0);
    }

    function test_requireRole_reverts_without_the_role() public {
        administration.requireRole(Roles.GUARDIAN, guardian);
        expectMissingRole(guardian, Roles.ADMISSION);
        administration.requireRole(Roles.ADMISSION, guardian);
        expectMissingRole(outsider, Roles.GUARDIAN);
        administration.requireRole(Roles.GUARDIAN, outsider);
    }

    function test_admin_can_grant_the_guardian_role() public {
        vm.prank(timelock);
        administration.grantRole(Roles.GUARDIAN, outsider);
        vm.prank(timelock);
        administration.revokeRole(Roles.GUARDIAN, guardian);
        expectMissingRole(guardian, Roles.GUARDIAN);
        vm.prank(guardian);
        administration.pause();
        vm.prank(outsider);
        administration.pause();
        assertTrue(administration.isPaused(), "paused");
    }

    function test_admin_can_grant_the_resolver_role() public {
        vm.startPrank(timelock);
        administration.grantRole(Roles.RESOLVER, outsider);
        administration.revokeRole(Roles.RESOLVER, resolver);
        vm.stopPrank();
        administration.requireRole(Roles.RESOLVER, outsider);
        expectMissingRole(resolver, Roles.RESOLVER);
        administration.requireRole(Roles.RESOLVER, resolver);
    }

    function test_grantRole_reverts_for_non_admins() public {
        bytes memory reason =
            abi.encodeWithSelector(IAccessControl.AccessControlUnauthorizedAccount.selector, guardian, bytes32(0));
        vm.prank(guardian);
        vm.expectRevert(reason);
        administration.grantRole(Roles.ADMISSION, guardian);
    }

    // ---- pause

    function test_guardian_pauses_for_seven_days() public {
        administration.requireRunning();
        vm.expectEmit(address(administration));
        emit IAdministration.Paused(guardian, UNTIL);
        pauseAt(START);
        assertEq(administration.pausedUntil(), UNTIL);
        checkPausedAt(START, true);
        checkPausedAt(UNTIL - 1, true);
        checkPausedAt(UNTIL, false);
    }

    function test_pause_reverts_for_non_guardians() public {
        address[2] memory callers = [timelock, outsider];
        for (uint256 i = 0; i < callers.length; ++i) {
            expectMissingRole(callers[i], Roles.GUARDIAN);
            vm.prank(callers[i]);
            administration.pause();
        }
    }

    function test_first_pause_is_allowed_within_seven_days_of_timestamp_zero() public {
        // A test network may start its clock at zero. There is no cooldown before the first pause.
        vm.warp(1);
        pauseAt(1);
        assertEq(administration.pausedUntil(), 1 + 7 days);
    }

    function test_active_pause_cannot_be_extended() public {
        pauseAt(START);
        expectTooRecent(UNTIL - 1, UNTIL + 7 days);
        assertEq(administration.pausedUntil(), UNTIL);
    }

    function test_next_pause_is_allowed_seven_days_after_the_last_one_ends() public {
        pauseAt(START);
        expectTooRecent(UNTIL + 7 days - 1, UNTIL + 7 days);
        pauseAt(UNTIL + 7 days);
        assertEq(administration.pausedUntil(), UNTIL + 14 days);
    }

    function test_cooldown_starts_at_the_actual_end_of_a_shortened_pause() public {
        pauseAt(START);
        unpauseAt(START + 1 days, guardian);
        expectTooRecent(START + 8 days - 1, START + 8 days);
        pauseAt(START + 8 days);
        assertEq(administration.pausedUntil(), START + 15 days);
    }

    // ---- unpause

    function test_guardian_or_admin_can_unpause_immediately() public {
        address[2] memory callers = [guardian, timelock];
        uint64 start = START;
        for (uint256 i = 0; i < callers.length; ++i) {
            pauseAt(start);
            vm.expectEmit(address(administration));
            emit IAdministration.Unpaused(callers[i]);
            unpauseAt(start + 1, callers[i]);
            assertEq(administration.pausedUntil(), start + 1);
            checkPausedAt(start + 1, false);
            start += 30 days;
        }
    }

    function test_unpause_reverts_for_unauthorized_callers() public {
        pauseAt(START);
        expectMissingRole(outsider, Roles.GUARDIAN);
        vm.prank(outsider);
        administration.unpause();
        assertTrue(administration.isPaused(), "paused");
    }

    function test_unpause_changes_nothing_when_not_paused() public {
        // Otherwise a guardian could move the end of a pause, and with it the cooldown.
        vm.recordLogs();
        unpauseAt(START, guardian);
        assertEq(administration.pausedUntil(), 0);
        assertEq(vm.getRecordedLogs().length, 0);

        pauseAt(START);
        unpauseAt(UNTIL, guardian);
        unpauseAt(UNTIL + 1 days, timelock);
        assertEq(administration.pausedUntil(), UNTIL);
        pauseAt(UNTIL + 7 days);
    }

    // ---- a new admin, in two steps

    function test_admin_transfer_completes_when_accepted_after_the_delay() public {
        uint48 acceptableAt = START + TRANSFER_DELAY;
        vm.prank(timelock);
        administration.beginDefaultAdminTransfer(outsider);
        assertEq(administration.defaultAdmin(), timelock);

        vm.warp(acceptableAt);
        vm.prank(outsider);
        vm.expectRevert(
            abi.encodeWithSelector(
                IAccessControlDefaultAdminRules.AccessControlEnforcedDefaultAdminDelay.selector, acceptableAt
            )
        );
        administration.acceptDefaultAdminTransfer();
        vm.warp(acceptableAt + 1);
        vm.prank(outsider);
        administration.acceptDefaultAdminTransfer();
        assertEq(administration.defaultAdmin(), outsider);

        vm.warp(START + 30 days);
        pauseAt(START + 30 days);
        expectMissingRole(timelock, Roles.GUARDIAN); // no longer the admin
        vm.prank(timelock);
        administration.unpause();
        unpauseAt(START + 31 days, outsider);
        assertFalse(administration.isPaused(), "running");
    }

    function test_admin_is_unchanged_until_the_new_admin_accepts() public {
        vm.prank(timelock);
        administration.beginDefaultAdminTransfer(outsider);
        vm.warp(START + 30 days);
        vm.prank(guardian);
        vm.expectRevert(
            abi.encodeWithSelector(IAccessControlDefaultAdminRules.AccessControlInvalidDefaultAdmin.selector, guardian)
        );
        administration.acceptDefaultAdminTransfer();
        assertEq(administration.defaultAdmin(), timelock);
    }

    function test_one_step_admin_transfer_is_rejected() public {
        vm.prank(timelock);
        vm.expectRevert(IAccessControlDefaultAdminRules.AccessControlEnforcedDefaultAdminRules.selector);
        administration.grantRole(bytes32(0), outsider);
    }

    // ---- steps

    function pauseAt(uint64 time) private {
        vm.warp(time);
        vm.prank(guardian);
        administration.pause();
    }

    function unpauseAt(uint64 time, address caller) private {
        vm.warp(time);
        vm.prank(caller);
        administration.unpause();
    }

    function expectTooRecent(uint64 time, uint64 possibleFrom) private {
        vm.warp(time);
        vm.prank(guardian);
        vm.expectRevert(abi.encodeWithSelector(IAdministration.PausedTooRecently.selector, possibleFrom));
        administration.pause();
    }

    function expectMissingRole(address account, bytes32 role) private {
        vm.expectRevert(abi.encodeWithSelector(IAdministration.MissingRole.selector, account, role));
    }

    function checkPausedAt(uint64 time, bool isPaused) private {
        vm.warp(time);
        assertTrue(administration.isPaused() == isPaused, "isPaused");
        uint64 until = administration.pausedUntil();
        assertEq(center.pausedUntil(), until);
        bytes memory reason = abi.encodeWithSelector(IAdministration.PausedUntil.selector, until);
        if (isPaused) vm.expectRevert(reason);
        administration.requireRunning();
    }

    function checkRoles(address account, bool admission, bool parameters, bool guards, bool resolves) private view {
        assertTrue(administration.hasRole(Roles.ADMISSION, account) == admission, "admission");
        assertTrue(administration.hasRole(Roles.PARAMETERS, account) == parameters, "parameters");
        assertTrue(administration.hasRole(Roles.GUARDIAN, account) == guards, "guardian");
        assertTrue(administration.hasRole(Roles.RESOLVER, account) == resolves, "resolver");
    }
}
