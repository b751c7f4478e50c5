// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {Administration} from "../../src/Administration.sol";
import {Holdout} from "../../src/Holdout.sol";
import {ModelSubmission} from "../../src/ModelSubmission.sol";
import {MarketDesk} from "../../src/MarketDesk.sol";
import {OfferDesk} from "../../src/OfferDesk.sol";
import {ProjectDesk} from "../../src/ProjectDesk.sol";
import {IAdministration} from "../../src/interfaces/IAdministration.sol";
import {IAttestationCenter} from "../../src/interfaces/IAttestationCenter.sol";
import {IAvsGovernance} from "../../src/interfaces/IAvsGovernance.sol";
import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {FakeAttestationCenter, FakeGovernance} from "../support/FakeAttestationCenter.sol";
import {MarketTest} from "../support/MarketTest.sol";

/// @dev ModelSubmission's constructor checks the contracts' references to each other. Each test starts with the correct
///      wiring and changes one address.
contract WiringTest is MarketTest {
    address private nobody = makeAddress("nobody"); // has no code
    FakeAttestationCenter private avsLogic;
    FakeGovernance private governance;
    address private next; // the market that the test deploys

    function setUp() public override {
        super.setUp();
        avsLogic = new FakeAttestationCenter();
        center.setAvsLogic(address(avsLogic));
        avsLogic.setAttestationCenter(address(center));
        governance = FakeGovernance(address(wireMarket(UNBONDING_BLOCKS)));
        next = address(center.modelSubmission());
        avsLogic.wire(IModelSubmission(next), administration, IAvsGovernance(address(governance)), treasury);
    }

    function test_constructor_succeeds_when_all_contracts_reference_each_other() public {
        assertEq(address(_deploy()), next);
    }

    /// @dev AttestationCenter's immutables always refer to the first market.
    function test_constructor_accepts_a_later_market_whose_center_references_the_first() public {
        center.wire(market, administration, _governance(), treasury);
        IModelSubmission.Limits memory limits = defaultLimits();
        limits.firstProject = 2 ** 32;
        newMarket(_governance(), address(center), address(avsLogic), limits);
    }

    // ---- no code

    function test_constructor_reverts_on_an_address_without_code() public {
        _expectNotDeployed("governance");
        newMarket(IAvsGovernance(nobody), address(center), address(avsLogic), defaultLimits());
        _expectNotDeployed("attestationCenter");
        newMarket(_governance(), nobody, address(avsLogic), defaultLimits());
        _expectNotDeployed("avsLogic");
        newMarket(_governance(), address(center), nobody, defaultLimits());
        administration = Administration(nobody);
        _expectNotDeployed("administration");
        _deploy();
    }

    // ---- Administration

    function test_constructor_reverts_if_administration_references_another_center() public {
        administration = new Administration(timelock, guardian, nobody, 1 days, IAttestationCenter(nobody));
        _moveOn();
        _refuse(address(administration), "attestationCenter", nobody, address(center));
    }

    // ---- AvsGovernance

    function test_constructor_reverts_if_governance_references_another_administration() public {
        Administration other = new Administration(timelock, guardian, nobody, 1 days, _center());
        _moveOn();
        governance.wire(other, address(center));
        _refuse(address(governance), "administration", address(other), address(administration));
    }

    function test_constructor_reverts_if_governance_references_another_center() public {
        governance.wire(administration, nobody);
        _refuse(address(governance), "attestationCenter", nobody, address(center));
    }

    // ---- AvsLogic

    function test_constructor_reverts_if_avsLogic_references_another_center() public {
        avsLogic.setAttestationCenter(nobody);
        _refuse(address(avsLogic), "attestationCenter", nobody, address(center));
    }

    function test_constructor_reverts_if_avsLogic_references_another_market() public {
        avsLogic.wire(market, administration, _governance(), treasury);
        _refuse(address(avsLogic), "modelSubmission", address(market), next);
    }

    // ---- AttestationCenter

    function test_constructor_reverts_if_the_center_references_another_administration() public {
        center.wire(IModelSubmission(next), IAdministration(nobody), _governance(), treasury);
        _refuse(address(center), "administration", nobody, address(administration));
    }

    function test_constructor_reverts_if_the_center_references_another_governance() public {
        center.wire(IModelSubmission(next), administration, IAvsGovernance(nobody), treasury);
        _refuse(address(center), "governance", nobody, address(governance));
    }

    function test_constructor_reverts_if_the_center_references_another_avsLogic() public {
        center.setAvsLogic(nobody);
        _refuse(address(center), "avsLogic", nobody, address(avsLogic));
    }

    /// @dev This happens if an unrelated transaction by the deployer shifts the market's address.
    function test_constructor_reverts_if_the_center_references_another_market() public {
        center.wire(market, administration, _governance(), treasury);
        _refuse(address(center), "modelSubmission", address(market), next);
    }

    function test_constructor_reverts_if_the_center_references_another_treasury() public {
        center.wire(IModelSubmission(next), administration, _governance(), nobody);
        _refuse(address(center), "treasury", nobody, treasury);
    }

    // ---- Holdout

    function test_constructor_reverts_if_the_holdout_has_no_code() public {
        holdout = Holdout(payable(nobody));
        _expectNotDeployed("holdout");
        _deploy();
    }

    function test_constructor_reverts_if_the_holdout_references_another_market() public {
        holdout = Holdout(payable(market.holdout()));
        _refuse(address(holdout), "market", address(market), next);
    }

    function test_constructor_reverts_if_the_holdout_references_another_administration() public {
        _moveTo(deployHoldout(Administration(nobody), treasury));
        _refuse(address(holdout), "administration", nobody, address(administration));
    }

    function test_constructor_reverts_if_the_holdout_references_another_treasury() public {
        _moveTo(deployHoldout(administration, nobody));
        _refuse(address(holdout), "treasury", nobody, treasury);
    }

    // ---- desks

    function test_constructor_reverts_if_the_desk_has_no_code() public {
        desk = ProjectDesk(nobody);
        _expectNotDeployed("projectDesk");
        _deploy();
    }

    function test_constructor_reverts_if_the_offer_desk_has_no_code() public {
        offerDesk = OfferDesk(nobody);
        _expectNotDeployed("offerDesk");
        _deploy();
    }

    function test_constructor_reverts_if_the_desk_references_another_contract() public {
        _refuseEachLink(address(desk));
    }

    function test_constructor_reverts_if_the_offer_desk_references_another_contract() public {
        _refuseEachLink(address(offerDesk));
    }

    function _refuseEachLink(address where) private {
        string[4] memory names = ["administration", "attestationCenter", "treasury", "holdout"];
        address[4] memory expected = [address(administration), address(center), treasury, address(holdout)];
        for (uint256 i = 0; i < names.length; ++i) {
            uint256 before = vm.snapshotState();
            address[4] memory links = [expected[0], expected[1], expected[2], expected[3]];
            links[i] = nobody;
            vm.mockCall(where, abi.encodeCall(MarketDesk.links, ()), abi.encode(links));
            _refuse(where, names[i], nobody, expected[i]);
            vm.revertToState(before);
        }
    }

    // ---- arrange

    function _deploy() private returns (ModelSubmission) {
        return newMarket(_governance(), address(center), address(avsLogic), defaultLimits());
    }

    /// @dev Wire to the address that comes next after this test deployed another contract.
    function _moveOn() private {
        _moveTo(deployHoldout(administration, treasury));
    }

    function _moveTo(IModelSubmission planned) private {
        next = address(planned);
        center.wire(IModelSubmission(next), administration, _governance(), treasury);
        avsLogic.wire(IModelSubmission(next), administration, _governance(), treasury);
    }

    function _governance() private view returns (IAvsGovernance) {
        return IAvsGovernance(address(governance));
    }

    function _center() private view returns (IAttestationCenter) {
        return IAttestationCenter(address(center));
    }

    // ---- assert

    function _expectNotDeployed(string memory name) private {
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotDeployed.selector, name, nobody));
    }

    function _refuse(address where, string memory getter, address found, address expected) private {
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.WrongWiring.selector, where, getter, found, expected));
        _deploy();
    }
}
