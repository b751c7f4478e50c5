// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {Test} from "../support/Test.sol";
import {Campaign} from "./Campaign.sol";

/// @dev Invariants 1 to 10 of `docs/spec/auditing.md`, across all contracts and roles. Forge calls random actions of
///      `Campaign` and checks the invariants after each. At the end of a sequence, all funds must be withdrawable.
contract ProtocolTest is Test {
    struct FuzzSelector {
        address addr;
        bytes4[] selectors;
    }

    Campaign private campaign;

    function setUp() public {
        campaign = new Campaign();
        campaign.setUp();
    }

    /// @dev One function checks all ten, because forge would run the same histories again for each function.
    function invariant_money_stakes_tasks_and_queues_match_the_model() public view {
        campaign.checkAll();
    }

    /// @dev Called by forge after each sequence.
    function afterInvariant() public {
        string memory path = vm.envOr("CAMPAIGN_REPORT", "");
        if (bytes(path).length != 0) vm.writeLine(path, campaign.report());
        campaign.drain();
    }

    /// @dev Tells forge which contract to call: only the actions, not the contracts that they call.
    function targetContracts() public view returns (address[] memory targets) {
        targets = new address[](1);
        targets[0] = address(campaign);
    }

    /// @dev Tells forge which actions to call. Those that finalize submissions have more weight.
    function targetSelectors() public view returns (FuzzSelector[] memory targets) {
        bytes4[67] memory actions = [
            campaign.actCreate.selector,
            campaign.actTopUp.selector,
            campaign.actClose.selector,
            campaign.actWithdrawEscrow.selector,
            campaign.actMetadata.selector,
            campaign.actGate.selector,
            campaign.actSponsor.selector,
            campaign.actCommitFor.selector,
            campaign.actCommitFor.selector,
            campaign.actCommit.selector,
            campaign.actCommit.selector,
            campaign.actCommit.selector,
            campaign.actCommit.selector,
            campaign.actReveal.selector,
            campaign.actReveal.selector,
            campaign.actDispute.selector,
            campaign.actDispute.selector,
            campaign.actOffer.selector,
            campaign.actSell.selector,
            campaign.actSell.selector,
            campaign.actUndoWin.selector,
            campaign.actPublishKey.selector,
            campaign.actPublishKey.selector,
            campaign.actUndoWin.selector,
            campaign.actForfeit.selector,
            campaign.actExtend.selector,
            campaign.actRegister.selector,
            campaign.actRegisterAgain.selector,
            campaign.actIncreaseStake.selector,
            campaign.actRotate.selector,
            campaign.actReceiver.selector,
            campaign.actTransferOwner.selector,
            campaign.actDeregister.selector,
            campaign.actUnjail.selector,
            campaign.actComplete.selector,
            campaign.actReleaseSlot.selector,
            campaign.actSeal.selector,
            campaign.actApprove.selector,
            campaign.actApprove.selector,
            campaign.actApprove.selector,
            campaign.actApprove.selector,
            campaign.actReject.selector,
            campaign.actReject.selector,
            campaign.actSplitVote.selector,
            campaign.actForge.selector,
            campaign.actReplay.selector,
            campaign.actAdvance.selector,
            campaign.actAdvance.selector,
            campaign.actAdvance.selector,
            campaign.actAdvance.selector,
            campaign.actFixSeed.selector,
            campaign.actExpire.selector,
            campaign.actRelease.selector,
            campaign.actClaim.selector,
            campaign.actClaim.selector,
            campaign.actWithdraw.selector,
            campaign.actWithdrawStake.selector,
            campaign.actWait.selector,
            campaign.actResolve.selector,
            campaign.actResolve.selector,
            campaign.actProveConflict.selector,
            campaign.actPause.selector,
            campaign.actUnpause.selector,
            campaign.actSchedule.selector,
            campaign.actExecute.selector,
            campaign.actTrespass.selector,
            campaign.actMood.selector
        ];
        bytes4[] memory selectors = new bytes4[](actions.length);
        for (uint256 i = 0; i < actions.length; ++i) {
            selectors[i] = actions[i];
        }
        targets = new FuzzSelector[](1);
        targets[0] = FuzzSelector(address(campaign), selectors);
    }
}
