// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IERC20} from "@openzeppelin/contracts/token/ERC20/IERC20.sol";

import {Tokens} from "./libraries/Tokens.sol";

/// @title Receives one operator's fees, until EigenLayerAdapter forwards them to the operator's delegators.
/// @dev A transfer does not say whose fees it is, so each operator needs an address of its own.
contract FeeVault {
    address private immutable _adapter = msg.sender;

    error NotAdapter(address caller);

    receive() external payable {} // solhint-disable-line no-empty-blocks

    /// @notice Pay the whole balance of a token, or of ETH for the zero address, to `to`.
    function empty(address token, address to) external returns (uint256 amount) {
        if (msg.sender != _adapter) revert NotAdapter(msg.sender);
        amount = token == Tokens.COIN ? address(this).balance : IERC20(token).balanceOf(address(this));
        Tokens.pay(token, to, amount);
    }
}
