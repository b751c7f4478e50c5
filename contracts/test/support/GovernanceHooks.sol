// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAvsGovernance} from "../../src/interfaces/IAvsGovernance.sol";
import {IAvsGovernanceLogic} from "../../src/interfaces/IAvsGovernanceLogic.sol";
import {OperatorStatus} from "../../src/types/Types.sol";

/// @dev Records each call's data and gas, and the operator's status at that time.
contract RecordingHook is IAvsGovernanceLogic {
    struct Call {
        bytes data;
        uint256 gas;
        OperatorStatus status;
        uint32 latestVersion;
    }

    Call[] private _calls;

    function beforeOperatorRegistered(address operator, address, uint96) external {
        _record(operator);
    }

    function afterOperatorRegistered(address operator, address, uint96) external {
        _record(operator);
    }

    function afterOperatorLeft(address operator) external {
        _record(operator);
    }

    function afterSetSealed(uint32) external {
        _record(address(0));
    }

    function calls() external view returns (Call[] memory) {
        return _calls;
    }

    function _record(address operator) private {
        uint256 gas = gasleft();
        IAvsGovernance governance = IAvsGovernance(msg.sender);
        _calls.push(Call(msg.data, gas, governance.getOperator(operator).status, governance.latestVersion()));
    }
}

/// @dev Accepts all registrations, and runs a subclass's attack in every other call.
abstract contract HostileHook is IAvsGovernanceLogic {
    function beforeOperatorRegistered(address, address, uint96) external virtual {}

    function afterOperatorRegistered(address, address, uint96) external {
        _act();
    }

    function afterOperatorLeft(address) external {
        _act();
    }

    function afterSetSealed(uint32) external {
        _act();
    }

    function _act() internal virtual;
}

contract RevertingHook is HostileHook {
    function _act() internal pure override {
        revert("refused");
    }
}

/// @dev Burns all gas that it gets.
contract BurningHook is HostileHook {
    function _act() internal pure override {
        assembly ("memory-safe") {
            invalid()
        }
    }
}

/// @dev Returns 200 kB of data, about as much as its gas can pay for. With all of the caller's gas, it could return
///      more.
contract FloodingHook is HostileHook {
    bool private immutable _isReverting;

    constructor(bool isReverting) {
        _isReverting = isReverting;
    }

    function _act() internal view override {
        if (_isReverting) {
            assembly ("memory-safe") {
                revert(0, 200000)
            }
        }
        assembly ("memory-safe") {
            return(0, 200000)
        }
    }
}

/// @dev Reenters in every call, and records the result.
contract ReenteringHook is HostileHook {
    bytes private _data;
    bool public hasSucceeded;
    bytes public answer;

    constructor(bytes memory data) {
        _data = data;
    }

    function beforeOperatorRegistered(address, address, uint96) external override {
        _act();
    }

    function _act() internal override {
        (hasSucceeded, answer) = msg.sender.call(_data);
    }
}

/// @dev Rejects every registration.
contract ClosedHook is IAvsGovernanceLogic {
    error Unwelcome(address operator, address owner, uint96 stake);

    function beforeOperatorRegistered(address operator, address owner, uint96 stake) external pure {
        revert Unwelcome(operator, owner, stake);
    }

    function afterOperatorRegistered(address, address, uint96) external {}

    function afterOperatorLeft(address) external {}

    function afterSetSealed(uint32) external {}
}
