// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAvsGovernance} from "../../interfaces/IAvsGovernance.sol";

/// @title Stake that no longer belongs to a slot: the pot of slashed stake, and credits that accounts can withdraw.
library StakeCredits {
    struct State {
        mapping(address account => uint256) creditOf;
        uint256 pot; // slashed stake that is not yet credited to anyone
    }

    function credit(State storage self, address account, uint96 amount) internal {
        self.creditOf[account] += amount;
        emit IAvsGovernance.StakeCredited(account, amount);
    }

    /// @notice Move `amount` from the pot to an account's credit.
    function creditFromPot(State storage self, address account, uint96 amount) internal {
        self.pot -= amount;
        credit(self, account, amount);
    }

    /// @notice Clear an account's credit and return the amount. The calling function pays it to `to`.
    function take(State storage self, address account, address to) internal returns (uint256 amount) {
        if (to == address(0)) revert IAvsGovernance.ZeroAddress();
        amount = self.creditOf[account];
        if (amount == 0) revert IAvsGovernance.NothingToWithdraw();
        self.creditOf[account] = 0;
        emit IAvsGovernance.StakeWithdrawn(account, to, amount);
    }
}
