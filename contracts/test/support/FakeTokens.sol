// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {ERC20} from "@openzeppelin/contracts/token/ERC20/ERC20.sol";

import {IAvsGovernance} from "../../src/interfaces/IAvsGovernance.sol";
import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Registration} from "../../src/types/Types.sol";

/// @dev A plain ERC-20 that anyone may mint.
contract PlainToken is ERC20 {
    constructor() ERC20("Plain", "PLN") {}

    function mint(address account, uint256 amount) external {
        _mint(account, amount);
    }
}

/// @dev A fee-on-transfer token, which takes one unit from each transfer between accounts.
contract TaxedToken is PlainToken {
    function _update(address from, address to, uint256 amount) internal override {
        super._update(from, to, amount);
        if (from != address(0) && to != address(0)) super._update(to, address(0), 1);
    }
}

/// @dev A token that can be paused, and can block one account.
contract FreezingToken is PlainToken {
    bool private _isPaused;
    address private _blocked;

    function freeze(bool isPaused, address blocked) external {
        (_isPaused, _blocked) = (isPaused, blocked);
    }

    function _update(address from, address to, uint256 amount) internal virtual override {
        bool isBlocked = _blocked != address(0) && (from == _blocked || to == _blocked);
        require(!_isPaused && !isBlocked, "frozen");
        super._update(from, to, amount);
    }
}

/// @dev Moves nothing and returns false instead of reverting. A transfer out can be made to work.
contract LyingToken is PlainToken {
    function transferFrom(address, address, uint256) public pure override returns (bool) {
        return false;
    }
}

/// @dev Calls an account after each transfer, as an ERC-777 token does, and records the result.
contract CallingToken is PlainToken {
    address private _target;
    bytes private _data;
    bool public hasSucceeded;
    bytes public answer;

    function callOnTransfer(address target, bytes calldata data) external {
        (_target, _data) = (target, data);
    }

    function _update(address from, address to, uint256 amount) internal override {
        super._update(from, to, amount);
        if (_target != address(0)) (hasSucceeded, answer) = _target.call(_data);
    }
}

/// @dev A token whose transfers behave honestly or maliciously, depending on its `Mood`.
contract MoodyToken is PlainToken {
    enum Mood {
        HONEST,
        TAXING, // takes one unit
        REFUSING, // returns false
        REENTERING // reenters the market so that one payment counts twice
    }

    Mood public mood;
    uint256 private _projectId;

    function setMood(Mood next, uint256 projectId) external {
        (mood, _projectId) = (next, projectId);
    }

    function transfer(address to, uint256 amount) public override returns (bool) {
        return mood != Mood.REFUSING && super.transfer(to, amount);
    }

    function transferFrom(address from, address to, uint256 amount) public override returns (bool) {
        if (mood == Mood.REFUSING) return false;
        if (mood == Mood.REENTERING && _topUp(to, amount)) return true;
        return super.transferFrom(from, to, amount);
    }

    /// @dev Add to the project's pool what the market is about to receive.
    function _topUp(address market, uint256 amount) private returns (bool succeeded) {
        mood = Mood.HONEST;
        _mint(address(this), amount);
        _approve(address(this), market, amount);
        // forge-lint: disable-next-line(unsafe-typecast) Tests pay less than 2⁹⁶.
        (succeeded,) = market.call(abi.encodeCall(IModelSubmission.topUp, (_projectId, uint96(amount), 0)));
        if (!succeeded) _burn(address(this), amount);
        mood = Mood.REENTERING;
    }

    function _update(address from, address to, uint256 amount) internal override {
        super._update(from, to, amount);
        if (mood == Mood.TAXING && from != address(0) && to != address(0)) super._update(to, address(0), 1);
    }
}

/// @dev Burns all gas when it receives ETH.
contract BurningReceiver {
    receive() external payable {
        assembly ("memory-safe") {
            invalid()
        }
    }
}

/// @dev Reverts when it receives ETH.
contract RefusingReceiver {
    receive() external payable {
        revert("coin refused");
    }

    function withdraw(IModelSubmission market, address to) external returns (uint256) {
        return market.withdraw(address(0), to);
    }
}

/// @dev Withdraws again during the payment. With `isDefiant` it ignores that the second withdrawal failed.
contract ReenteringReceiver {
    IModelSubmission private immutable _market;
    bool private immutable _isDefiant;
    uint256 public received;
    uint256 public creditWhilePaid;

    constructor(IModelSubmission market, bool isDefiant) {
        _market = market;
        _isDefiant = isDefiant;
    }

    receive() external payable {
        received += msg.value;
        creditWhilePaid = _market.creditOf(address(this), address(0));
        try _market.withdraw(address(0), address(this)) {}
        catch {
            if (!_isDefiant) revert("second withdrawal refused");
        }
    }

    function withdraw() external returns (uint256) {
        return _market.withdraw(address(0), address(this));
    }
}

/// @dev An owner that rejects ETH, unless it is set up to make a call during the payment. It records the result.
contract CallingOwner {
    IAvsGovernance private immutable _governance;
    bytes private _data;
    bool public hasSucceeded;
    bytes public answer;

    constructor(IAvsGovernance governance) {
        _governance = governance;
    }

    receive() external payable {
        if (_data.length == 0) revert();
        (hasSucceeded, answer) = address(_governance).call(_data);
    }

    function callWhenPaid(bytes calldata data) external {
        _data = data;
    }

    function register(Registration calldata registration) external payable {
        _governance.registerOperator{value: msg.value}(registration);
    }

    function deregister(address operator) external {
        _governance.deregisterOperator(operator);
    }

    function complete(address operator, address to) external {
        _governance.completeDeregistration(operator, to);
    }

    function withdraw(address to) external {
        _governance.withdraw(to);
    }
}
