// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

// The calls that EigenLayerAdapter makes to EigenLayer's core contracts. Only the function signatures have to match.

/// An operator set in EigenLayer. Not to be confused with the sets that AvsGovernance seals.
struct EigenSet {
    address avs;
    uint32 id;
}

/// @title EigenLayer's registry of operator sets, and of the stake that operators have allocated to them.
interface IAllocationManager {
    struct NewSet {
        uint32 id;
        address[] strategies;
        address slasher;
    }

    struct Slash {
        address operator;
        uint32 setId;
        address[] strategies;
        uint256[] fractions; // of the allocated stake; 1e18 is all of it
        string description;
    }

    struct Removal {
        address operator;
        address avs;
        uint32[] setIds;
    }

    function updateAVSMetadataURI(address avs, string calldata metadataURI) external;

    function createRedistributingOperatorSets(address avs, NewSet[] calldata sets, address[] calldata recipients)
        external;

    function slashOperator(address avs, Slash calldata slash) external returns (uint256 id, uint256[] memory shares);

    function deregisterFromOperatorSets(Removal calldata removal) external;

    function getMembers(EigenSet calldata set) external view returns (address[] memory);

    function delegation() external view returns (IDelegationManager);

    // slither-disable-next-line naming-convention EigenLayer chose the name.
    function DEALLOCATION_DELAY() external view returns (uint32); // solhint-disable-line func-name-mixedcase

    function isMemberOfOperatorSet(address operator, EigenSet calldata set) external view returns (bool);

    function isOperatorSlashable(address operator, EigenSet calldata set) external view returns (bool);

    function getMinimumSlashableStake(
        EigenSet calldata set,
        address[] calldata operators,
        address[] calldata strategies,
        uint32 untilBlock
    ) external view returns (uint256[][] memory shares);
}

/// @title EigenLayer's record of which stakers delegate to which operator.
interface IDelegationManager {
    function strategyManager() external view returns (IStrategyManager);

    function minWithdrawalDelayBlocks() external view returns (uint32);
}

/// @title EigenLayer's record of deposits. It holds slashed shares until somebody has them paid out.
interface IStrategyManager {
    function clearBurnOrRedistributableShares(EigenSet calldata set, uint256 slashId)
        external
        returns (uint256[] memory amounts);

    function getPendingSlashIds(EigenSet calldata set) external view returns (uint256[] memory);
}

/// @title An EigenLayer vault for one token. Stake is counted in its shares.
interface IStrategy {
    function underlyingToken() external view returns (address);

    function sharesToUnderlyingView(uint256 shares) external view returns (uint256);
}

/// @title Holds the rewards that AVSs submit, until operators and delegators claim their shares.
interface IRewardsCoordinator {
    struct Weight {
        address strategy;
        uint96 multiplier;
    }

    struct Reward {
        address operator;
        uint256 amount;
    }

    struct Submission {
        Weight[] weights;
        address token;
        Reward[] rewards;
        uint32 start;
        uint32 duration;
        string description;
    }

    function createOperatorDirectedOperatorSetRewardsSubmission(EigenSet calldata set, Submission[] calldata list)
        external;

    function setClaimerFor(address claimer) external;

    // slither-disable-next-line naming-convention EigenLayer chose the name.
    function CALCULATION_INTERVAL_SECONDS() external view returns (uint32); // solhint-disable-line func-name-mixedcase
}

/// @title ETH as an ERC-20 token. EigenLayer's rewards cannot be in ETH itself.
interface IWrappedEther {
    function deposit() external payable;
}
