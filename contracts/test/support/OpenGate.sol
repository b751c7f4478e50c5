// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IGate} from "../../src/interfaces/IGate.sol";
import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";

/// @dev A gate that names a submission's data as soon as it is committed, so that it delays nobody.
contract OpenGate is IGate {
    function dataFor(uint256 projectId, uint32 index) external view returns (bytes32) {
        IModelSubmission(msg.sender).getSubmission(projectId, index); // reverts before the commit
        return "data";
    }
}
