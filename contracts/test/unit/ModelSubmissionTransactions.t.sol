// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {SubmissionStatus} from "../../src/types/Types.sol";
import {FlowTest} from "../support/FlowTest.sol";

/// @dev Each call is a transaction of its own here; elsewhere a whole test is one.
/// forge-config: default.isolate = true
contract ModelSubmissionTransactionsTest is FlowTest {
    /// @dev Clients simulate a reveal in the latest block. Right after a commit, that is the commit's own.
    function test_reveal_in_the_commit_block_is_accepted_in_a_separate_transaction() public {
        deployAll(true);
        registerAndSeal(3);
        createProject(defaultProject());
        decideInTurn(start(0, 0), 0, ALL, true);
        uint32 index = commit(BETTER_CID);
        reveal(index, BETTER_CID);
        assertTrue(submissions.getSubmission(1, index).status == SubmissionStatus.EVALUATING, "the task opened");
    }
}
