// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {Gateways} from "../../src/Gateways.sol";
import {GovernanceTest} from "../support/GovernanceTest.sol";

contract GatewaysTest is GovernanceTest {
    string internal constant URL = "https://gateway.example.org";

    Gateways internal gateways;

    function setUp() public override {
        super.setUp();
        gateways = new Gateways(governance);
        registerMany(2);
    }

    function test_owner_publishes_the_url_of_its_operator_only() public {
        vm.expectEmit(address(gateways));
        emit Gateways.GatewayChanged(operatorOf(1), URL);
        publish(ownerAt(1), 1, URL);

        address[] memory keys = new address[](3);
        (keys[0], keys[1], keys[2]) = (operatorOf(0), operatorOf(1), operatorOf(12));
        string[] memory urls = gateways.urlsOf(keys);
        assertEq(urls[0], "");
        assertEq(urls[1], URL);
        assertEq(urls[2], "");
    }

    function test_signing_key_replaces_and_removes_the_url() public {
        publish(ownerAt(0), 0, "https://old.example.org");
        publish(operatorOf(0), 0, URL);
        assertEq(urlOf(0), URL);
        publish(operatorOf(0), 0, "");
        assertEq(urlOf(0), "");
    }

    function test_other_accounts_cannot_publish() public {
        expectRefused(ownerAt(1), 0);
        expectRefused(operatorOf(1), 0);
        expectRefused(timelock, 0);
        expectRefused(operatorOf(12), 12); // not registered
    }

    function test_url_survives_a_rotation_and_the_old_key_loses_control() public {
        publish(operatorOf(0), 0, URL);
        rotate(0, 10);
        assertEq(urlOf(0), URL); // older sets list the old address
        assertEq(urlOf(10), URL);
        expectRefused(operatorOf(0), 0);
        publish(operatorOf(10), 10, "https://new.example.org");
        assertEq(urlOf(0), "https://new.example.org");
    }

    function test_former_owner_loses_control() public {
        address buyer = makeAddress("buyer");
        vm.prank(ownerAt(0));
        governance.transferOwner(operatorOf(0), buyer);
        acceptBy(buyer, 0);
        expectRefused(ownerAt(0), 0);
        publish(buyer, 0, URL);
        assertEq(urlOf(0), URL);
    }

    function test_leaving_operator_can_move_its_gateway_during_a_pause() public {
        activateAndSeal();
        deregister(0);
        pause();
        publish(ownerAt(0), 0, URL);
        assertEq(urlOf(0), URL);
    }

    function test_url_longer_than_the_limit_is_rejected() public {
        bytes memory url = new bytes(gateways.MAX_URL_LENGTH());
        for (uint256 i = 0; i < url.length; ++i) {
            url[i] = "a";
        }
        publish(ownerAt(0), 0, string(url));
        vm.expectRevert(Gateways.BadUrl.selector);
        publish(ownerAt(0), 0, string.concat(string(url), "a"));
    }

    function test_only_printable_ascii_is_accepted() public {
        for (uint256 code = 0; code < 256; ++code) {
            if (code <= 0x20 || code >= 0x7f) vm.expectRevert(Gateways.BadUrl.selector);
            // forge-lint: disable-next-line(unsafe-typecast) The loop ends at 255.
            publish(ownerAt(0), 0, string(abi.encodePacked(URL, uint8(code))));
        }
    }

    function publish(address caller, uint256 index, string memory url) private {
        vm.prank(caller);
        gateways.setUrl(operatorOf(index), url);
    }

    function expectRefused(address caller, uint256 index) private {
        vm.expectRevert(abi.encodeWithSelector(Gateways.NotOwnerOrSigningKey.selector, caller));
        publish(caller, index, URL);
    }

    function urlOf(uint256 index) private view returns (string memory) {
        return gateways.urlsOf(oneAddress(operatorOf(index)))[0];
    }
}
