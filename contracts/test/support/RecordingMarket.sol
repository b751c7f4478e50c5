// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAttestationCenter} from "../../src/interfaces/IAttestationCenter.sol";
import {FeeShare, TaskRequest, Verdict} from "../../src/types/Types.sol";

/// @dev A stand-in for ModelSubmission that opens tasks and records AvsLogic's calls. The default fee is 0.1 ETH.
contract RecordingMarket {
    struct Place {
        uint40 projectId;
        uint32 index;
    }

    struct Payment {
        address caller;
        address receiver;
        FeeShare share;
    }

    struct Dispute {
        Place place;
        address disputer;
        uint256 bond;
    }

    struct Resolution {
        Place place;
        bool isOverturned;
    }

    uint96 public fee = 0.1 ether;
    address public feeToken;

    Verdict[] private _verdicts;
    Place[] private _expired;
    Payment[] private _payments;
    Dispute[] private _disputes;
    Resolution[] private _resolutions;
    bool public isRefusing;

    error Refused();

    modifier willing() {
        if (isRefusing) revert Refused();
        _;
    }

    function open(IAttestationCenter center, TaskRequest calldata request) external {
        center.openTask(request);
    }

    function refuse() external {
        isRefusing = true;
    }

    function setFeeToken(address token) external {
        feeToken = token;
    }

    function setFee(uint96 fee_) external {
        fee = fee_;
    }

    function feeOf(uint256) external view returns (address, uint96) {
        return (feeToken, fee);
    }

    function settle(Verdict calldata verdict) external willing {
        _verdicts.push(verdict);
    }

    function expire(uint40 projectId, uint32 index) external willing {
        _expired.push(Place(projectId, index));
    }

    function dispute(uint40 projectId, uint32 index, address disputer) external payable willing {
        _disputes.push(Dispute(Place(projectId, index), disputer, msg.value));
    }

    function resolve(uint40 projectId, uint32 index, bool isOverturned) external willing returns (address) {
        _resolutions.push(Resolution(Place(projectId, index), isOverturned));
        return _disputes[_disputes.length - 1].disputer;
    }

    function payOperator(address receiver, FeeShare[] calldata shares) external willing {
        for (uint256 i = 0; i < shares.length; ++i) {
            _payments.push(Payment(msg.sender, receiver, shares[i]));
        }
    }

    function verdicts() external view returns (Verdict[] memory) {
        return _verdicts;
    }

    function expired() external view returns (Place[] memory) {
        return _expired;
    }

    function payments() external view returns (Payment[] memory) {
        return _payments;
    }

    function disputes() external view returns (Dispute[] memory) {
        return _disputes;
    }

    function resolutions() external view returns (Resolution[] memory) {
        return _resolutions;
    }
}
