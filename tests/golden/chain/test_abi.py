"""Tests that the contract ABIs, the event classes and the protobuf messages have the same fields in order."""

import dataclasses
import re
from enum import IntEnum

import pytest

from tests.kit.paths import ROOT
from zarathustra.chain import abi, operator_sender, operator_set, reader, stored
from zarathustra.chain.abi import CONTRACTS, FACT_CLASSES, Entry, Parameter, load_abi, to_snake_case
from zarathustra.chain.contracts import Registration
from zarathustra.chain.deployments.releases import RELEASES
from zarathustra.chain.operator_sender import EVALUATION_TYPE
from zarathustra.core.competition import Claim, ClaimStatus, Competition, Details, Ending, Phase, Rules, TaskKind
from zarathustra.core.outcomes import Code, Outcome
from zarathustra.core.project import ProjectParams, ProjectStatus, RewardRule, SubmissionStatus
from zarathustra.core.task import TaskStatus
from zarathustra.v1 import chain_events_pb2

ENUM_FILES = [ROOT / "contracts" / "src" / name for name in ("types/Types.sol", "interfaces/IHoldout.sol")]
# OpenZeppelin's events, which no service reads.
FOREIGN_EVENTS = {
    "CallExecuted", "CallSalt", "CallScheduled", "Cancelled", "DefaultAdminDelayChangeCanceled",
    "DefaultAdminDelayChangeScheduled", "DefaultAdminTransferCanceled", "DefaultAdminTransferScheduled",
    "EIP712DomainChanged", "MinDelayChange", "RoleAdminChanged", "RoleGranted", "RoleRevoked",
}  # fmt: skip
# Events of our contracts that no consumer needs. Settings are read from the contracts when they are used.
UNREAD_EVENTS = {
    "BackingRead", "BackingSlashed", "DataNamed", "LogicChanged", "LogicFailed", "MarketAdmitted",
    "OperatorBacked", "OperatorOwnerOffered", "ParametersChanged", "RegistrationOpened", "StakeCredited",
    "SponsorChanged", "StakeSourceChanged", "StakeWithdrawn", "TokenChanged", "PrizeCapChanged",
    "DepositsStoppedChanged",
}  # fmt: skip
EVENTS = {entry.name: entry for name in CONTRACTS for entry in load_abi(name).events.values()}


def output_of(contract: str, function: str) -> Parameter:
    return load_abi(contract).functions[function].outputs[0]


def input_of(contract: str, function: str, number: int) -> Parameter:
    return load_abi(contract).functions[function].inputs[number]


STRUCTS: dict[type, Parameter] = {
    reader.StoredTask: output_of(abi.ATTESTATION_CENTER, "getTask"),
    operator_set.SealedSet: output_of(abi.GOVERNANCE, "sealedSet"),
    stored.OperatorRecord: output_of(abi.GOVERNANCE, "getOperator"),
    Registration: input_of(abi.GOVERNANCE, "registerOperator", 0),
    stored.StoredProject: output_of(abi.MODEL_SUBMISSION, "getProject"),
    ProjectParams: input_of(abi.MODEL_SUBMISSION, "createProject", 0),
    stored.StoredSubmission: output_of(abi.MODEL_SUBMISSION, "getSubmission"),
    stored.WithheldReward: output_of(abi.MODEL_SUBMISSION, "withheldReward"),
    stored.MarketLimits: output_of(abi.MODEL_SUBMISSION, "limits"),
    Competition: output_of(abi.HOLDOUT, "competitionOf"),
    Details: output_of(abi.HOLDOUT, "detailsOf"),
    Rules: output_of(abi.HOLDOUT, "rules"),
    Claim: output_of(abi.HOLDOUT, "claimsOf"),
    reader.CenterParameters: output_of(abi.ATTESTATION_CENTER, "parameters"),
    operator_sender.TaskInfo: input_of(abi.ATTESTATION_CENTER, "submitTask", 0),
    operator_sender.Certificate: input_of(abi.ATTESTATION_CENTER, "submitTask", 1),
    operator_sender.CertifiedTask: input_of(abi.ATTESTATION_CENTER, "submitTasks", 0),
}


def test_every_abi_event_has_an_event_class() -> None:
    assert EVENTS.keys() - FOREIGN_EVENTS - UNREAD_EVENTS == FACT_CLASSES.keys()


@pytest.mark.parametrize("name", sorted(FACT_CLASSES))
def test_abi_event_has_the_fields_of_its_event_class(name: str) -> None:
    names = [to_snake_case(parameter.name) for parameter in EVENTS[name].inputs]
    assert names == [field.name for field in dataclasses.fields(FACT_CLASSES[name])]


@pytest.mark.parametrize("name", sorted(FACT_CLASSES))
def test_protobuf_message_has_the_fields_of_its_event_class(name: str) -> None:
    descriptor = chain_events_pb2.DESCRIPTOR.message_types_by_name[name]
    assert [field.name for field in descriptor.fields] == [
        field.name for field in dataclasses.fields(FACT_CLASSES[name])
    ]


@pytest.mark.parametrize("value_class", STRUCTS, ids=lambda value_class: value_class.__name__)
def test_abi_struct_has_the_fields_of_its_class(value_class: type) -> None:
    names = [to_snake_case(component.name) for component in STRUCTS[value_class].components]
    names += {Competition: ["details", "slots"], Claim: ["payer"]}.get(value_class, [])  # other views return them
    assert sorted(names) == sorted(field.name for field in dataclasses.fields(value_class))


def test_evaluation_encoding_matches_what_submit_task_decodes() -> None:
    """The ABI does not describe a struct encoded in `bytes`, so compare with the struct that AvsLogic takes."""
    verdict = input_of(abi.AVS_LOGIC, "afterTaskSubmission", 0)
    evaluation = next(component for component in verdict.components if component.name == "evaluation")
    assert evaluation.canonical_type == EVALUATION_TYPE


@pytest.mark.parametrize(
    "enum_class",
    [
        Code,
        Outcome,
        ProjectStatus,
        SubmissionStatus,
        TaskStatus,
        RewardRule,
        stored.OperatorStatus,
        stored.RewardStatus,
        Phase,
        ClaimStatus,
        Ending,
        TaskKind,
    ],
    ids=lambda enum_class: enum_class.__name__,
)
def test_enum_values_match_the_contracts(enum_class: type[IntEnum]) -> None:
    source = re.sub(r"//.*", "", "".join(path.read_text() for path in ENUM_FILES))
    body = re.search(rf"enum {enum_class.__name__} \{{(.*?)\}}", source, re.S)
    assert body is not None
    assert [member.name for member in enum_class] == [name.strip() for name in body[1].split(",")]
    assert [member.value for member in enum_class] == list(range(len(enum_class)))


def test_errors_sharing_a_selector_have_the_same_signature() -> None:
    """`describe_revert` looks up a selector across all contracts, so selectors must be unambiguous."""
    meanings: dict[bytes, set[Entry]] = {}
    for contract in (release.load_abi(name) for release in RELEASES for name in release.contracts):
        for selector, entry in contract.errors.items():
            meanings.setdefault(selector, set()).add(Entry(entry.name, tuple(_unnamed(p) for p in entry.inputs)))
    assert all(len(entries) == 1 for entries in meanings.values())


def _unnamed(parameter: Parameter) -> Parameter:
    return dataclasses.replace(parameter, name="")
