// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IGate} from "../../src/interfaces/IGate.sol";

/// @dev A gate for several projects. While it is closed for a project, it returns zero, reverts or burns the caller's
///      gas.
contract Gatekeeper is IGate {
    enum Mood {
        SILENT,
        REFUSING,
        BURNING
    }

    error Refused();

    mapping(uint256 projectId => Mood) public moods;
    mapping(uint256 projectId => bool) public isOpen;

    function setMood(uint256 projectId, Mood mood) external {
        moods[projectId] = mood;
    }

    function open(uint256 projectId) external {
        isOpen[projectId] = true;
    }

    function dataFor(uint256 projectId, uint32 index) external view returns (bytes32) {
        if (isOpen[projectId]) return keccak256(abi.encode(projectId, index));
        if (moods[projectId] == Mood.REFUSING) revert Refused();
        if (moods[projectId] == Mood.BURNING) {
            while (true) {}
        }
        return 0;
    }
}
