// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAvsGovernance} from "./interfaces/IAvsGovernance.sol";
import {Operator} from "./types/Types.sol";

/// @title The URL of each operator's gateway, through which operators exchange records and users exchange files.
/// @dev It has no administrator and holds no funds. No other contract calls it, so it can be added to any deployment.
///      A URL is only a claim: clients check its scheme, its address and the gateway's handshake before they use it.
contract Gateways {
    /// @notice The limit that keeps the URLs of a whole operator set readable in one call.
    uint256 public constant MAX_URL_LENGTH = 200;

    IAvsGovernance public immutable governance;

    mapping(address operator => string url) private _urls;

    event GatewayChanged(address indexed operator, string url);

    error NotOwnerOrSigningKey(address caller);
    error BadUrl();

    constructor(IAvsGovernance governance_) {
        governance = governance_;
    }

    /// @notice Publish an operator's URL, or remove it with an empty one. Only its owner or current signing key may.
    /// @param signingKey Any signing address that the operator has or had. The URL stays through a key rotation.
    function setUrl(address signingKey, string calldata url) external {
        address operator = governance.operatorOf(signingKey);
        Operator memory record = governance.getOperator(operator);
        if (msg.sender != record.owner && msg.sender != record.signingKey) revert NotOwnerOrSigningKey(msg.sender);
        _validate(bytes(url));
        _urls[operator] = url;
        emit GatewayChanged(operator, url);
    }

    /// @notice Return the URL for each signing address, such as those of a sealed set. It is empty if there is none.
    function urlsOf(address[] calldata signingKeys) external view returns (string[] memory urls) {
        urls = new string[](signingKeys.length);
        for (uint256 i = 0; i < signingKeys.length; ++i) {
            // slither-disable-next-line calls-loop A view, for clients; `operatorOf` never reverts.
            urls[i] = _urls[governance.operatorOf(signingKeys[i])];
        }
    }

    /// @dev Printable ASCII only. One URL with invalid UTF-8 would make the whole result of `urlsOf` undecodable, and
    ///      control characters would reach logs and terminals.
    function _validate(bytes calldata url) private pure {
        if (url.length > MAX_URL_LENGTH) revert BadUrl();
        for (uint256 i = 0; i < url.length; ++i) {
            if (url[i] <= " " || url[i] > "~") revert BadUrl();
        }
    }
}
