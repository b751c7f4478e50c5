// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAttestationCenter} from "../../src/interfaces/IAttestationCenter.sol";
import {IAvsGovernance} from "../../src/interfaces/IAvsGovernance.sol";
import {Cases} from "../../src/libraries/operators/Cases.sol";
import {
    Code,
    Operator,
    OperatorStatus,
    ProjectParams,
    ProjectStatus,
    RewardRule,
    Submission,
    SubmissionStatus
} from "../../src/types/Types.sol";
import {Test} from "../support/Test.sol";
import {Campaign} from "./Campaign.sol";

/// @dev Sequences in which five roles attack between the actions of honest users. These checks compare the contracts'
///      own state before and after each attack, so they do not depend on the reference model.
contract HostileCampaign is Campaign {
    uint256 private constant OWNER = 16; // the numbers of these invariants
    uint256 private constant GATE = 17;
    uint256 private constant MINORITY = 18;
    uint256 private constant QUORUM = 19;
    uint256 private constant TIMELOCK = 20;
    uint256 private constant STEP_GAS = 500_000; // for one step of `advance`, with the gate's 100,000

    mapping(uint256 index => mapping(Cases.Kind => uint256)) private slashedAt;
    mapping(uint256 index => mapping(Cases.Kind => bool)) private wasSlashedAfterLeaving;

    /// @dev Check what the attack took from each operator.
    modifier slashing(Cases.Kind kind) {
        Operator[SEATS] memory before = readOperators();
        _;
        Operator[SEATS] memory found = readOperators();
        for (uint256 i = 0; i < SEATS; ++i) {
            if (kind == Cases.Kind.REJECTION && found[i].status != before[i].status) {
                blame(OWNER, "a rejection jailed an operator");
            }
            if (found[i].stake != before[i].stake) checkSlash(i, kind, before[i].stake, found[i].stake);
        }
    }

    function actHonest(uint256 seed) external {
        function(uint256) external[7] memory actions = [
            this.actCommit,
            this.actCommit,
            this.actReveal,
            this.actApprove,
            this.actPublishKey,
            this.actForfeit,
            this.actExpire
        ];
        actions[draw(seed, 40, 0, actions.length - 1)](seed);
        this.actAdvance(seed);
        this.actFixSeed(seed);
    }

    /// @dev Either the owner's evaluator is not deterministic, so that every performer is rejected, or the owner is
    ///      also an operator and omits signatures from a certificate.
    function actHostileOwner(uint256 seed) external counted("hostile owner") {
        (Post memory post, bool isReady) = anyTarget(seed);
        if (!isReady) return;
        if (chance(seed, 41, 2)) return rejectAttempts(post, seals[post.version].occupied);
        uint256 budget = submissions.getProject(post.projectId).budgetFree + books[post.projectId].fee;
        (post.approved, post.bitmap) = (true, randomSlots(seed, post.version, 6));
        submit(post, post.bitmap, true);
        if (submissions.getProject(post.projectId).budgetFree > budget) blame(OWNER, "an owner earned from a fee");
    }

    /// @dev A gate that never names data, and may revert or burn gas.
    function actHostileGate(uint256 seed) external counted("hostile gate") {
        uint256 id = closedGate(seed);
        if (id == 0) return;
        if (books[id].head == books[id].count) commitTo(id, seed);
        uint32 head = books[id].head;
        if (head == books[id].count || !center.canOpen()) return;
        uint256 gas = gasleft();
        submissions.advance{gas: BLOCK_GAS}(id, 1);
        if (gas - gasleft() > STEP_GAS) blame(GATE, "a gate burned a keeper's gas");
        sync(id);
        if (!chance(seed, 42, 3)) return;

        uint256 forfeited = submissions.creditOf(treasury, books[id].token);
        waitUntil(gatedUntil[id] + 1);
        advance(id, 2);
        if (submissions.getProject(id).head == head) blame(GATE, "a gate held a bond beyond its time");
        if (submissions.creditOf(treasury, books[id].token) != forfeited) blame(GATE, "a closed gate cost a bond");
        mark("gate timed out");
    }

    /// @dev A minority just below the quorum approves, rejects, or abstains until the task expires.
    function actHostileMinority(uint256 seed) external counted("hostile minority") {
        (Post memory post, bool isReady) = anyTarget(seed);
        if (!isReady) return;
        if (chance(seed, 43, 3)) return stall(post.projectId, post.index);
        uint128 minority = largestMinority(post, seed);
        bytes32 operators = keccak256(abi.encode(readOperators()));
        (post.approved, post.bitmap) = (true, minority);
        if (submit(post, minority, true)) return blame(MINORITY, "a minority settled a task");
        rejectAttempts(post, minority);
        if (keccak256(abi.encode(readOperators())) != operators) blame(MINORITY, "a minority had an operator slashed");
        mark("minority rejected");
    }

    /// @dev All but one operator reject every attempt.
    function actHostileQuorum(uint256 seed) external counted("hostile quorum") {
        (Post memory post, bool isReady) = anyTarget(seed);
        if (isReady) rejectAttempts(post, seals[post.version].occupied & ~bit(post.performerSlot));
    }

    /// @dev The timelock sets the highest slashes that it can and ejects operators. Its resolver overturns verdicts, and
    ///      every conflicting vote is proven.
    function actHostileTimelock(uint256 seed) external counted("hostile timelock") {
        raiseSlashes(seed);
        uint256 index = draw(seed, 44, 0, FIRST_SEATS / 2); // the others keep the network running
        bytes memory call = abi.encodeCall(IAvsGovernance.eject, (signerOf[index]));
        if (isIn(index) && chance(seed, 45, 3)) {
            attempt(timelock, address(governance), 0, call);
            noteLeft(index, OperatorStatus.EJECTED);
        }
        this.actDispute(seed);
        attack(this.actResolve, seed, Cases.Kind.RULING);
        attack(this.actProveConflict, seed, Cases.Kind.CONFLICT);
        if (chance(seed, 46, 4) && !anyTaskRuns(seed)) wait(2 * (EPOCH_BLOCKS + 1));
    }

    // ---- steps

    /// @dev Return an evaluation to attack. If no task is running, first submit to a project without a gate.
    function anyTarget(uint256 seed) private returns (Post memory, bool) {
        uint256 id = draw(seed, 51, 1, monies.length);
        if (!anyTaskRuns(seed) && books[id].head == books[id].count) commitTo(id, seed);
        uint32 head = books[id].head;
        Submission memory next = submissionAt(id, head < books[id].count ? head : 0);
        if (next.status == SubmissionStatus.COMMITTED) reveal(id, head, next.contributor);
        return draft(seed);
    }

    function attack(function(uint256) external action, uint256 seed, Cases.Kind kind) private slashing(kind) {
        action(seed);
    }

    function rejectAttempts(Post memory post, uint128 rejecters) private slashing(Cases.Kind.REJECTION) {
        (post.approved, post.bitmap, post.evaluation.code) = (false, rejecters, Code.VALID);
        for (uint256 i = 0; i < 2; ++i) {
            useAttempt(post, center.effectiveAttempt(post.taskId));
            submit(post, rejecters, true);
        }
    }

    /// @dev The contributor prepays whenever nothing is prepaid, and three tasks in a row expire.
    function stall(uint256 id, uint32 index) private {
        for (uint256 i = 0; i < 3 && index != 0 && books[id].head == index && isRunning(id); ++i) {
            if (prepaids[id][index].unused == 0) extend(id, index, 1);
            bytes32 taskId = submissions.latestTaskOf(id, index);
            waitUntil(deadlineOf(taskId));
            bool isProtected = books[id].status != ProjectStatus.SUSPENDED && prepaids[id][index].unused != 0
                && vm.getBlockNumber() < books[id].publishedUntil;
            expire(workNumbers[taskId] - 1);
            if (isProtected && submissions.getProject(id).head != index) {
                blame(MINORITY, "a prepaid model lost its place");
            }
            advance(id, 1);
            mark("minority stalled");
        }
    }

    /// @dev Try to raise the slash rates, even beyond their caps. The run continues with whatever the contract accepts.
    function raiseSlashes(uint256 seed) private {
        uint16[4] memory rates = [500, 2_000, 2_000, 10_000];
        IAttestationCenter.Parameters memory next = IAttestationCenter.Parameters(
            1, TURN_BLOCKS, rates[draw(seed, 47, 0, 1)], rates[draw(seed, 48, 1, 3)], rates[draw(seed, 49, 1, 3)]
        );
        (bool succeeded,) = attempt(timelock, address(center), 0, abi.encodeCall(center.setParameters, (next)));
        if (!succeeded) return;
        conflictSlashBps = next.conflictSlashBps;
        overturnedSlashBps = next.overturnedSlashBps;
    }

    /// @dev An open project behind a closed gate, which is created if there is none; 0 if that is not possible.
    function closedGate(uint256 seed) private returns (uint256 id) {
        for (id = projectTotal(); id != 0; --id) {
            if (gatedUntil[id] > vm.getBlockNumber() && books[id].status == ProjectStatus.OPEN) return id;
        }
        if (projectTotal() == MAX_PROJECTS || !center.canOpen()) return 0;
        ProjectParams memory params = randomParams(seed);
        params.rewardRule = RewardRule.FIXED;
        create(seed, params);
        id = projectTotal();
        if (gatedUntil[id] == 0) nameGate(id, seed);
        approveBaseline(id, seed);
    }

    function largestMinority(Post memory post, uint256 seed) private view returns (uint128 slots) {
        uint256 limit = seals[post.version].total * books[post.projectId].quorumBps;
        uint256 first = draw(seed, 50, 0, SEATS - 1);
        for (uint256 i = 0; i < SEATS; ++i) {
            uint128 more = (slots | bit((first + i) % SEATS)) & seals[post.version].occupied;
            if (stakeOf(post.version, more) * BPS <= limit) slots = more;
        }
    }

    function anyTaskRuns(uint256 seed) private view returns (bool isFound) {
        (, isFound) = anyRunning(seed);
    }

    // ---- checks

    function checkRoles() external view {
        for (uint256 number = OWNER; number <= TIMELOCK; ++number) {
            requireUnbroken(number);
        }
    }

    function checkSlash(uint256 index, Cases.Kind kind, uint256 before, uint256 left) private {
        if (kind == Cases.Kind.REJECTION) blame(QUORUM, "a rejection slashed an operator");
        if (before - left > before / 5 + INFORMER_REWARD) blame(TIMELOCK, "a slash above its cap");
        if (wasSlashedAfterLeaving[index][kind]) blame(TIMELOCK, "a second slash after leaving");
        if (vm.getBlockNumber() <= slashedAt[index][kind] + EPOCH_BLOCKS) {
            blame(TIMELOCK, "two slashes within an epoch");
        }
        slashedAt[index][kind] = vm.getBlockNumber();
        wasSlashedAfterLeaving[index][kind] = hasLeft(index);
    }

    function readOperators() private view returns (Operator[SEATS] memory found) {
        for (uint256 i = 0; i < FIRST_SEATS; ++i) {
            found[i] = governance.getOperator(signerOf[i]);
        }
    }
}

/// @dev Invariants 16 to 20 of `docs/spec/auditing.md`. After each history, all other invariants must hold too.
contract HostileRolesTest is Test {
    struct FuzzSelector {
        address addr;
        bytes4[] selectors;
    }

    HostileCampaign private campaign;

    function setUp() public {
        campaign = new HostileCampaign();
        campaign.setUp();
    }

    function invariant_hostile_roles__any_history__stay_within_their_limits() public view {
        campaign.checkRoles();
    }

    /// @dev Called by forge after each sequence.
    function afterInvariant() public {
        string memory path = vm.envOr("CAMPAIGN_REPORT", "");
        if (bytes(path).length != 0) vm.writeLine(path, campaign.report());
        campaign.checkAll();
        campaign.drain();
    }

    function targetContracts() public view returns (address[] memory) {
        return oneAddress(address(campaign));
    }

    function targetSelectors() public view returns (FuzzSelector[] memory targets) {
        bytes4[5] memory attacks = [
            campaign.actHostileOwner.selector,
            campaign.actHostileGate.selector,
            campaign.actHostileMinority.selector,
            campaign.actHostileQuorum.selector,
            campaign.actHostileTimelock.selector
        ];
        bytes4[] memory selectors = new bytes4[](2 * attacks.length);
        for (uint256 i = 0; i < selectors.length; ++i) {
            selectors[i] = i < attacks.length ? attacks[i] : campaign.actHonest.selector;
        }
        targets = new FuzzSelector[](1);
        targets[0] = FuzzSelector(address(campaign), selectors);
    }
}
