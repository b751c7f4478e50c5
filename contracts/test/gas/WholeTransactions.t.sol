// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {OperatorKeys} from "../../src/OperatorKeys.sol";
import {Digests} from "../../src/libraries/Digests.sol";
import {Certificate, Evaluation, ProjectParams, TaskInfo} from "../../src/types/Types.sol";
import {FlowTest} from "../support/FlowTest.sol";

/// @dev Writes `snapshots/settlement.json`: the total gas of each transaction, with the real market. Forge runs each
///      call as its own transaction, so the figures include the base 21,000, calldata and cold storage, minus refunds.
/// forge-config: default.isolate = true
contract WholeTransactionsGasTest is FlowTest {
    string private constant GROUP = "settlement";
    bytes32 private constant TEST_SET = keccak256("test set");
    bytes32 private constant KEY = keccak256("key");

    function test_gas_of_settling_with_3_of_3_signers() public {
        measureSettle("3 of 3 operators", 3, 3);
    }

    function test_gas_of_settling_with_67_of_100_signers() public {
        measureSettle("67 of 100 operators", 100, 67);
    }

    function test_gas_of_settling_with_85_of_128_signers() public {
        measureSettle("85 of 128 operators", 128, 85);
    }

    function test_gas_of_settling_with_128_of_128_signers() public {
        measureSettle("128 of 128 operators", 128, 128);
    }

    function test_gas_of_settling_with_a_dispute_window() public {
        open(3, DISPUTE_BLOCKS);
        settle("", 0, 3);
        enter(BETTER_CID);
        settle("", 1, 3);
        enter(BEST_CID);
        settle("IMPROVED later with a dispute window, 3 of 3 operators", 2, 3);
    }

    function test_gas_of_market_calls() public {
        deployAll(true);
        registerAndSeal(3);
        createProject(defaultProject());
        note("createProject, which opens the baseline");
        settle("", 0, 3);

        bytes32 commitment = Digests.commitment(block.chainid, address(submissions), 1, contributor, BETTER_CID, SALT);
        vm.prank(contributor);
        submissions.commit{value: BOND}(1, commitment);
        note("commit");
        vm.roll(vm.getBlockNumber() + 1);
        vm.prank(contributor);
        submissions.reveal(1, 1, BETTER_CID, SALT);
        note("reveal, which opens the task");

        commit(BEST_CID);
        settle("", 1, 3);
        vm.roll(vm.getBlockNumber() + 11);
        submissions.advance(1, 1);
        note("advance, which starts the time to reveal");
        vm.roll(vm.getBlockNumber() + 51);
        submissions.advance(1, 1);
        note("advance, which ends a silent submission");
    }

    function test_gas_of_sealed_calls() public {
        open(3, DISPUTE_BLOCKS);
        settle("", 0, 3);
        commit(BETTER_CID);
        commit(BEST_CID);
        offer(2, BEST_CID, KEY);
        note("offer, which waits in the queue");
        offer(1, BETTER_CID, KEY);
        note("offer, which opens the task");
        settle("", 1, 3);
        submissions.advance(1, 1);
        note("advance, which opens an offer's task");
        submissions.publishKey(1, 1, KEY);
        note("publishKey");
        settle("IMPROVED later and sealed, 3 of 3 operators", 2, 3);
        vm.roll(vm.getBlockNumber() + submissions.KEY_BLOCKS());
        submissions.undoWin(1, 2);
        note("undoWin");
    }

    function test_gas_of_publishing_an_operator_key() public {
        OperatorKeys keys = new OperatorKeys();
        address signer = vm.addr(1);
        bytes32 digest = Digests.operatorKeyDigest(separatorOn(block.chainid, address(keys)), signer, KEY);
        keys.publish(signer, KEY, signEcdsa(1, digest));
        note("OperatorKeys.publish");
    }

    function test_gas_of_competition_calls() public {
        deployAll(true);
        registerAndSeal(3);
        ProjectParams memory params = defaultProject();
        params.disputeBlocks = 0;
        vm.prank(projectOwner);
        submissions.createGatedProject{value: POOL + BUDGET}(params, address(holdout));
        note("createGatedProject, which opens the baseline");
        uint40 deadline = uint40(vm.getBlockTimestamp()) + 10 days;
        vm.prank(projectOwner);
        holdout.open(1, keccak256(abi.encode(TEST_SET)), deadline);
        note("Holdout.open");
        settle("", 0, 3);

        bytes32 commitment = Digests.commitment(block.chainid, address(submissions), 1, contributor, BETTER_CID, SALT);
        holdout.register(1, contributor, commitment);
        note("Holdout.register");
        vm.warp(deadline + RELEASE_DELAY);
        holdout.release(1, TEST_SET);
        note("Holdout.release");
        measureClaim(commitment);
    }

    function test_gas_of_sealing_100_operators() public {
        measureSeal("100 operators", 100);
    }

    function test_gas_of_sealing_128_operators() public {
        measureSeal("128 operators", 128);
    }

    function test_gas_of_registering_an_operator() public {
        deployAll(true);
        register(0, STAKE);
        register(1, STAKE);
        note("registerOperator");
    }

    // ---- steps

    function measureClaim(bytes32 commitment) private {
        vm.prank(contributor);
        holdout.claim{value: BOND}(1, commitment, 10_000);
        note("Holdout.claim, the first");
        vm.warp(vm.getBlockTimestamp() + CLAIM_TIME);
        vm.prank(contributor);
        holdout.enter(1);
        note("Holdout.enter");
        vm.roll(vm.getBlockNumber() + 1);
        reveal(1, BETTER_CID);
        note("reveal in a competition");
        settle("IMPROVED in a competition, 3 of 3 operators", 1, 3);
        holdout.settle(1);
        note("Holdout.settle, won");
        holdout.refund(1, 1);
        note("Holdout.refund");
    }

    function measureSettle(string memory name, uint256 count, uint256 signers) private {
        open(count, 0);
        settle(string.concat("baseline, ", name), 0, signers);
        enter(BETTER_CID);
        settle(string.concat("IMPROVED first, ", name), 1, signers);
        enter(BEST_CID);
        settle(string.concat("IMPROVED later, ", name), 2, signers);
    }

    function open(uint256 count, uint24 disputeBlocks) private {
        deployAll(true);
        registerAndSeal(count);
        ProjectParams memory params = defaultProject();
        params.disputeBlocks = disputeBlocks;
        createProject(params);
    }

    /// @dev The operator whose turn it is posts, as on the common path.
    function settle(string memory name, uint32 index, uint256 signers) private {
        bytes32 taskId = start(index, 0);
        Evaluation memory evaluation = evaluationOf(taskId, 0);
        TaskInfo memory info = infoOf(evaluation);
        // forge-lint: disable-next-line(unsafe-typecast) At most 128.
        Certificate memory certificate = certify(evaluation, type(uint128).max >> uint8(128 - signers), true);
        submitAs(turnOf(taskId), info, certificate);
        if (bytes(name).length != 0) note(string.concat("submitTask, ", name));
    }

    function measureSeal(string memory name, uint256 count) private {
        deployAll(true);
        registerAndSeal(count);
        note(string.concat("sealOperatorSet, ", name, ", all new"));
        sealLater();
        note(string.concat("sealOperatorSet, ", name, ", none new"));
    }

    function note(string memory name) private {
        vm.snapshotValue(GROUP, name, vm.lastCallGas().gasTotalUsed);
    }
}
