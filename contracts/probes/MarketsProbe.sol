// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAttestationCenter} from "../src/interfaces/IAttestationCenter.sol";

/// @title Returns one byte for each market number, which is 1 if the administrators have admitted that market
contract MarketsProbe {
    uint256 private constant MARKETS = 256;
    uint256 private constant PROJECTS_PER_MARKET = 1 << 32;

    constructor(IAttestationCenter center) {
        bytes memory isAdmitted = new bytes(MARKETS);
        for (uint256 number = 0; number < MARKETS; number++) {
            if (address(center.marketOf(number * PROJECTS_PER_MARKET)) != address(0)) isAdmitted[number] = 0x01;
        }
        assembly ("memory-safe") {
            return(add(isAdmitted, 32), mload(isAdmitted))
        }
    }
}
