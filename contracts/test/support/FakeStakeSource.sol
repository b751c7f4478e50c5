// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IStakeSource} from "../../src/interfaces/IStakeSource.sol";

/// @dev A fake source of external stake, which tests can make revert.
contract FakeStakeSource is IStakeSource {
    mapping(address account => uint96) private _stakes;
    bool private _isBroken;

    error Broken();

    modifier working() {
        if (_isBroken) revert Broken();
        _;
    }

    function set(address account, uint96 stake) external {
        _stakes[account] = stake;
    }

    function setBroken(bool isBroken) external {
        _isBroken = isBroken;
    }

    function stakeOf(address account) external view working returns (uint96) {
        return _stakes[account];
    }

    function slash(address account, uint16 bps, bytes32) external working {
        _stakes[account] -= _stakes[account] * bps / 10_000;
    }
}
