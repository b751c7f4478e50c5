// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAvsGovernance} from "../../interfaces/IAvsGovernance.sol";
import {IAvsGovernanceLogic} from "../../interfaces/IAvsGovernanceLogic.sol";

/// @title Calls the optional `IAvsGovernanceLogic` hook.
/// @dev Each notification is the last step of its function, and gets all gas except the 1/64 that the EVM retains. That
///      remainder is enough to return, so a hook that burns its gas blocks nothing. A fixed gas limit could become too
///      small if a hard fork made storage more expensive.
library Hooks {
    function beforeRegistered(IAvsGovernanceLogic logic, address operator, address owner, uint96 stake) internal {
        if (address(logic) == address(0)) return;
        logic.beforeOperatorRegistered(operator, owner, stake);
    }

    function afterRegistered(IAvsGovernanceLogic logic, address operator, address owner, uint96 stake) internal {
        _notify(logic, abi.encodeCall(IAvsGovernanceLogic.afterOperatorRegistered, (operator, owner, stake)));
    }

    function afterLeft(IAvsGovernanceLogic logic, address operator) internal {
        _notify(logic, abi.encodeCall(IAvsGovernanceLogic.afterOperatorLeft, (operator)));
    }

    function afterSealed(IAvsGovernanceLogic logic, uint32 version) internal {
        _notify(logic, abi.encodeCall(IAvsGovernanceLogic.afterSetSealed, (version)));
    }

    /// @dev Call the hook, and only emit an event if it fails. Return data is not copied, because a long response could
    ///      exhaust the caller's gas.
    function _notify(IAvsGovernanceLogic logic, bytes memory data) private {
        if (address(logic) == address(0)) return;
        bool isDone;
        bytes4 selector;
        assembly ("memory-safe") {
            isDone := call(gas(), logic, 0, add(data, 0x20), mload(data), 0, 0)
            selector := and(mload(add(data, 0x20)), shl(224, 0xffffffff))
        }
        if (!isDone) emit IAvsGovernance.LogicFailed(selector);
    }
}
