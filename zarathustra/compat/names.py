"""The functions, classes and constants of releases 0.1.0 to 0.3.0 that were renamed or left their module."""

from typing import Final

# "module.old_name" -> "module.new_name". If the module itself moved too, use its current path on the left.
RENAMED: Final[dict[str, str]] = {
    "services.aggregator.early_records.Patience": "services.aggregator.early_records.EarlyRecordPolicy",
    "services.portal.handlers.ADDRESS": "services.portal.pages.home.ADDRESS",
    "services.portal.handlers.Find": "services.portal.pages.server.Find",
    "services.portal.handlers.find_all": "services.portal.pages.home.find_all",
    "services.portal.handlers.find_conduct": "services.portal.pages.network.find_conduct",
    "services.portal.handlers.find_leaders": "services.portal.pages.leaderboard.find_leaders",
    "services.portal.handlers.find_operators": "services.portal.pages.network.find_operators",
    "services.portal.handlers.find_submission": "services.portal.pages.submission.find_submission",
    "services.portal.handlers.find_submissions": "services.portal.pages.leaderboard.find_submissions",
    "services.portal.pages.formatting.tell_verdict": "services.portal.pages.verdict.tell_verdict",
    "zarathustra.chain.sealing.Backing": "zarathustra.chain.restaking.backings.Backing",
    "zarathustra.cli.contributor.session.Desk": "zarathustra.cli.contributor.session.Session",
    "zarathustra.compat.hooks.keep_old_names": "zarathustra.compat.hooks.install_aliases",
    "zarathustra.compat.hooks.look_into": "zarathustra.compat.replaced.look_into",
    "zarathustra.core.bounded_dict.Newest": "zarathustra.core.bounded_dict.BoundedDict",
    "zarathustra.operator.chain_state.task_updates.ChainMovesReader": (
        "zarathustra.operator.chain_state.task_updates.ChainUpdatesReader"
    ),
    "zarathustra.operator.chain_state.task_updates.MovesReader": (
        "zarathustra.operator.chain_state.task_updates.UpdatesReader"
    ),
    "zarathustra.operator.chain_state.task_updates.TaskMoves": (
        "zarathustra.operator.chain_state.task_updates.TaskUpdates"
    ),
    "zarathustra.operator.file_cache.NamedFiles": "zarathustra.operator.file_cache.FileCache",
    "zarathustra.operator.service.DutySettings": "zarathustra.operator.service.TaskServiceSettings",
    "zarathustra.operator.service.build_duty_jobs": "zarathustra.operator.service.build_task_jobs",
    "zarathustra.operator.service.build_duty_loop": "zarathustra.operator.service.build_task_loop",
    "zarathustra.operator.status.membership.tell_seat": "zarathustra.operator.status.membership.log_membership",
    "zarathustra.runtime.concurrency.do_together": "zarathustra.runtime.concurrency.run_concurrently",
    "zarathustra.runtime.consumer_loop.bounds.MapLoopSettings": (
        "zarathustra.runtime.consumer_loop.bounds.ConsumerLoopSettings"
    ),
    "zarathustra.runtime.consumer_loop.loop.MapLoop": "zarathustra.runtime.consumer_loop.loop.ConsumerLoop",
    "zarathustra.runtime.consumer_loop.service.build_map_loop": (
        "zarathustra.runtime.consumer_loop.service.build_consumer_loop"
    ),
    "zarathustra.runtime.rate_limits.dead_letters.LetterQuota": (
        "zarathustra.runtime.rate_limits.dead_letters.DeadLetterQuota"
    ),
    "zarathustra.runtime.rate_limits.fair_semaphore.SharedRoom": (
        "zarathustra.runtime.rate_limits.fair_semaphore.FairSemaphore"
    ),
    "zarathustra.runtime.rate_limits.per_block.BlockShares": (
        "zarathustra.runtime.rate_limits.per_block.PerBlockLimiter"
    ),
    "zarathustra.runtime.rate_limits.per_client.Places": (
        "zarathustra.runtime.rate_limits.per_client.ConcurrencyLimiter"
    ),
    "zarathustra.runtime.rate_limits.per_client.Shares": "zarathustra.runtime.rate_limits.per_client.RateLimiter",
    "zarathustra.scoring.dispatcher.Desk": "zarathustra.scoring.dispatcher.Dispatcher",
    "zarathustra.scoring.worker.Desk": "zarathustra.scoring.dispatcher.Dispatcher",
    "zarathustra.sdk.competitions.drafts.CONSTANT": "zarathustra.sdk.baselines.validation.CONSTANT",
    "zarathustra.sdk.competitions.drafts.DataFile": "zarathustra.sdk.datasets.data_file.DataFile",
    "zarathustra.sdk.competitions.drafts.Progress": "zarathustra.sdk.baselines.validation.Progress",
    "zarathustra.sdk.competitions.drafts.PseudoValues": "zarathustra.sdk.baselines.validation.PseudoValues",
    "zarathustra.sdk.competitions.drafts.Validation": "zarathustra.sdk.baselines.validation.Validation",
    "zarathustra.sdk.competitions.drafts.score_outputs": "zarathustra.sdk.baselines.validation.score_outputs",
    "zarathustra.sdk.templates.public_rows.CHANNELS": "zarathustra.sdk.baselines.networks.CHANNELS",
    "zarathustra.sdk.templates.public_rows.COMPETITION_HIDDEN": "zarathustra.sdk.baselines.networks.COMPETITION_HIDDEN",
    "zarathustra.sdk.templates.public_rows.HIDDEN": "zarathustra.sdk.baselines.networks.HIDDEN",
    "zarathustra.sdk.templates.public_rows.INPUT": "zarathustra.sdk.baselines.networks.INPUT",
    "zarathustra.sdk.templates.public_rows.Layer": "zarathustra.sdk.baselines.networks.Layer",
    "zarathustra.sdk.templates.public_rows.OUTPUT": "zarathustra.sdk.baselines.networks.OUTPUT",
    "zarathustra.sdk.templates.public_rows.TARGET": "zarathustra.sdk.baselines.networks.TARGET",
    "zarathustra.sdk.templates.public_rows.describe_network": "zarathustra.sdk.baselines.networks.describe_network",
    "zarathustra.sdk.templates.public_rows.encode_document": "zarathustra.sdk.projects.documents.encode_document",
    "zarathustra.sdk.templates.texts.MANY_REPEATS": "zarathustra.sdk.competitions.texts.MANY_REPEATS",
    "zarathustra.sdk.templates.texts.MAX_HIDDEN_SEQUENCES": "zarathustra.sdk.competitions.texts.MAX_HIDDEN_SEQUENCES",
    "zarathustra.sdk.templates.texts.PASSAGE": "zarathustra.sdk.competitions.texts.PASSAGE",
    "zarathustra.sdk.templates.texts.SAMPLED_PASSAGES": "zarathustra.sdk.competitions.texts.SAMPLED_PASSAGES",
    "zarathustra.sdk.templates.texts.build_text_parts": "zarathustra.sdk.competitions.texts.build_text_parts",
    "zarathustra.sdk.templates.texts.load_tokenizer": "zarathustra.sdk.datasets.tokens.load_tokenizer",
    "zarathustra.sdk.templates.texts.split_text": "zarathustra.sdk.competitions.texts.split_text",
    "zarathustra.sdk.templates.texts.warn_of_repeats": "zarathustra.sdk.competitions.texts.warn_of_repeats",
}
