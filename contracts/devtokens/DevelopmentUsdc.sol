// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {ERC20} from "@openzeppelin/contracts/token/ERC20/ERC20.sol";
import {ERC20Pausable} from "@openzeppelin/contracts/token/ERC20/extensions/ERC20Pausable.sol";

/// @title A mock USDC for development networks, which anyone can mint and pause. Never deploy it elsewhere.
contract DevelopmentUsdc is ERC20Pausable {
    constructor() ERC20("Zarathustra development USDC without value", "USDC") {}

    function mint(address to, uint256 amount) external {
        _mint(to, amount);
    }

    function pause() external {
        _pause();
    }

    function unpause() external {
        _unpause();
    }

    function decimals() public pure override returns (uint8) {
        return 6;
    }
}
