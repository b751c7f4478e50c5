// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {OperatorKeys} from "../../src/OperatorKeys.sol";
import {IOperatorKeys} from "../../src/interfaces/IOperatorKeys.sol";
import {Digests} from "../../src/libraries/Digests.sol";
import {PublishedKey} from "../../src/types/Types.sol";
import {Test} from "../support/Test.sol";

contract OperatorKeysTest is Test {
    uint256 private constant SECRET = 0x5163;
    bytes32 private constant KEY = "key";

    OperatorKeys private keys;
    address private signer = vm.addr(SECRET);

    function setUp() public {
        vm.roll(1_000);
        keys = new OperatorKeys();
    }

    function test_anyone_can_publish_a_signed_key_which_keeps_its_block() public {
        vm.expectEmit();
        emit IOperatorKeys.OperatorKeyPublished(signer, KEY);
        keys.publish(signer, KEY, _sign(SECRET, KEY));
        vm.roll(2_000);

        address[] memory signers = new address[](2);
        signers[1] = signer;
        PublishedKey[] memory found = keys.keysOf(signers);
        assertEq(abi.encode(found[0]), abi.encode(0, 0));
        assertEq(abi.encode(found[1]), abi.encode(KEY, 1_000));
    }

    function test_key_is_written_once_even_if_it_is_zero() public {
        keys.publish(signer, 0, _sign(SECRET, 0));
        vm.expectRevert(abi.encodeWithSelector(IOperatorKeys.KeyAlreadyPublished.selector, signer));
        keys.publish(signer, KEY, _sign(SECRET, KEY));
    }

    function test_publish_rejects_a_signature_of_another_signer_key_contract_or_chain() public {
        _expectBad(signer, _sign(SECRET + 1, KEY));
        _expectBad(signer, _sign(SECRET, "other"));
        bytes memory signature = _sign(SECRET, KEY);
        vm.chainId(7);
        _expectBad(signer, signature);
        signature = _sign(SECRET, KEY);
        keys = new OperatorKeys();
        _expectBad(signer, signature);
    }

    /// @dev A malformed signature recovers the zero address, which a set's empty slots have.
    function test_publish_rejects_a_malformed_signature_for_the_zero_address() public {
        _expectBad(address(0), "");
        _expectBad(address(0), new bytes(65));
    }

    function _sign(uint256 secret, bytes32 key) private view returns (bytes memory) {
        return signEcdsa(secret, Digests.operatorKeyDigest(separatorOn(block.chainid, address(keys)), signer, key));
    }

    function _expectBad(address account, bytes memory signature) private {
        vm.expectRevert(abi.encodeWithSelector(IOperatorKeys.BadSignature.selector, account));
        keys.publish(account, KEY, signature);
    }
}
