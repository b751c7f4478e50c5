"""The functions, classes and constants of earlier releases that were renamed or left their module."""

from typing import Final

# "module.old_name" -> "module.new_name". If the module itself moved too, use its current path on the left.
RENAMED: Final[dict[str, str]] = {
    "services.aggregator.early_records.Patience": "services.aggregator.early_records.EarlyRecordPolicy",
    "services.aggregator.wiring.note_recovery": "services.aggregator.wiring.watch_recovery",
    "services.gateway.handlers.DropBox": "services.gateway.handlers.UploadHandlers",
    "services.evaluator.wiring.keep_ready": "services.evaluator.wiring.keep_workers_running",
    "services.gateway.handlers.UploadService": "services.gateway.handlers.UploadHandlers",
    "services.notifier.apprise_channel.PASSED_ON": "zarathustra.runtime.notifications.apprise_process.PASSED_ON",
    "services.notifier.apprise_channel.PeopleChannel": "services.notifier.apprise_channel.AppriseChannel",
    "services.notifier.apprise_channel.put_rare_first": "services.notifier.apprise_channel.interleave_by_type",
    "services.notifier.dispatch.Courier": "services.notifier.dispatch.OutboxSender",
    "services.notifier.dispatch.Teller": "services.notifier.dispatch.NotificationDispatcher",
    "services.notifier.dispatch.keep_reminding": "services.notifier.dispatch.run_reminder_loop",
    "services.performer.pins.compute_pin_end": "zarathustra.operator.input_store.compute_pin_end",
    "services.performer.web_api.parse_question": "services.performer.web_api.parse_request_body",
    "services.portal.api.cache.SharedAnswers": "services.portal.api.cache.SingleFlightCache",
    "services.portal.api.endpoints.read_question": "services.portal.api.endpoints.read_request",
    "services.portal.api.endpoints.read_wish": "services.portal.api.endpoints.parse_project_filter",
    "services.portal.api.responses.tag_answer": "services.portal.api.responses.build_cache_headers",
    "services.portal.artefacts.FileKeeper": "services.portal.artefacts.FileFetcher",
    "zarathustra.kinds.previews.columns.profile_table": "zarathustra.kinds.table.preview.profile_table",
    "services.portal.derived.preview.Arrays": "zarathustra.kinds.previews.arrays.Arrays",
    "services.portal.derived.preview.IMAGES": "zarathustra.kinds.previews.arrays.IMAGES",
    "services.portal.derived.preview.MAX_CLASSES": "zarathustra.kinds.previews.arrays.MAX_CLASSES",
    "services.portal.derived.preview.MAX_COLUMNS": "zarathustra.kinds.previews.arrays.MAX_COLUMNS",
    "services.portal.derived.schema.Bar": "zarathustra.kinds.previews.schema.Bar",
    "services.portal.derived.schema.Column": "zarathustra.kinds.previews.schema.Column",
    "services.portal.derived.schema.Preview": "zarathustra.kinds.previews.schema.Preview",
    "services.portal.derived.schema.TILE": "zarathustra.kinds.previews.schema.TILE",
    "zarathustra.kinds.text.preview.BYTES": "zarathustra.kinds.previews.tokens.BYTES",
    "zarathustra.kinds.text.preview.BYTE_OF": "zarathustra.kinds.previews.tokens.BYTE_OF",
    "zarathustra.kinds.text.preview.Decode": "zarathustra.kinds.previews.tokens.Decode",
    "zarathustra.kinds.text.preview.PASSAGE_LENGTH": "zarathustra.kinds.previews.tokens.PASSAGE_LENGTH",
    "zarathustra.kinds.text.preview.PRINTABLE": "zarathustra.kinds.previews.tokens.PRINTABLE",
    "services.portal.handlers.ADDRESS": "services.portal.pages.home.ADDRESS",
    "services.portal.handlers.Find": "services.portal.pages.server.Find",
    "services.portal.handlers.find_all": "services.portal.pages.home.find_all",
    "services.portal.handlers.find_conduct": "services.portal.pages.network.find_conduct",
    "services.portal.handlers.find_leaders": "services.portal.pages.leaderboard.find_leaders",
    "services.portal.handlers.find_operators": "services.portal.pages.network.find_operators",
    "services.portal.handlers.find_submission": "services.portal.pages.submission.find_submission",
    "services.portal.handlers.find_submissions": "services.portal.pages.leaderboard.find_submissions",
    "services.portal.pages.formatting.name_submission": "services.portal.pages.formatting.format_submission_name",
    "services.portal.pages.formatting.name_test_data": "services.portal.pages.formatting.format_test_data_label",
    "services.portal.pages.formatting.show_amount": "services.portal.pages.formatting.format_token_amount",
    "services.portal.pages.formatting.show_price": "services.portal.pages.formatting.format_max_reward",
    "services.portal.pages.formatting.show_prose": "services.portal.pages.formatting.format_message_html",
    "services.portal.pages.formatting.show_score": "services.portal.pages.formatting.format_raw_score",
    "services.portal.pages.formatting.show_seconds": "services.portal.pages.formatting.format_duration",
    "services.portal.pages.formatting.show_status": "services.portal.pages.formatting.format_status",
    "services.portal.pages.formatting.show_step": "services.portal.pages.formatting.format_step",
    "services.portal.pages.formatting.show_time": "services.portal.pages.formatting.format_utc_time",
    "services.portal.pages.formatting.tell_verdict": "services.portal.pages.verdict.describe_verdict",
    "services.portal.pages.home.address_choice": "services.portal.pages.home.build_toggle_url",
    "services.portal.pages.home.address_wish": "services.portal.pages.home.build_filter_url",
    "services.portal.pages.home.name_token": "services.portal.pages.home.format_token_name",
    "services.portal.pages.home.read_wish": "services.portal.pages.home.parse_project_filter",
    "services.portal.pages.metric.show_number": "services.portal.pages.metric.format_significant",
    "services.portal.pages.plot.choose_marks": "services.portal.pages.plot.choose_ticks",
    "services.portal.pages.render.address_static": "services.portal.pages.render.build_static_url",
    "services.portal.pages.verdict.VerdictPicture": "services.portal.pages.verdict.VerdictDiagram",
    "services.portal.pages.verdict.show_signed": "services.portal.pages.verdict.format_signed",
    "services.portal.pages.verdict.tell_verdict": "services.portal.pages.verdict.describe_verdict",
    "services.portal.projection.fold.note_tip": "services.portal.projection.fold.store_tip",
    "services.portal.projection.money.find_lost": "services.portal.projection.money.find_lost_bond",
    "services.portal.projection.reads.conduct.count_lateness": (
        "services.portal.projection.reads.conduct.build_latency_histogram"
    ),
    "services.portal.projection.reads.offers.Wish": "services.portal.projection.reads.offers.ProjectFilter",
    "services.portal.projection.reads.pulse.Pulse": "services.portal.projection.reads.pulse.VerdictStats",
    "services.portal.projection.reads.pulse.build_pulse": "services.portal.projection.reads.pulse.build_verdict_stats",
    "services.portal.projection.reads.pulse.read_pulse": "services.portal.projection.reads.pulse.read_verdict_stats",
    "services.portal.projection.reads.story.VerdictPlace": "services.portal.projection.reads.story.VerdictLocation",
    "services.portal.projection.views.answer_project": "services.portal.projection.views.build_project_response",
    "services.signer.handlers.VoteDesk": "services.signer.handlers.VoteSigningHandler",
    "services.store.handlers.answer_errors": "services.store.handlers.convert_errors_to_kubo",
    "services.validator.admission.PendingAnswer": "services.validator.admission.PendingResponse",
    "services.validator.web_api.parse_question": "services.validator.web_api.parse_request_body",
    "zarathustra.bus.dead_letters.PutBack": "zarathustra.bus.dead_letters.RetryRecord",
    "zarathustra.bus.dead_letters.parse_put_back": "zarathustra.bus.dead_letters.parse_retry_record",
    "zarathustra.bus.kafka.batches.count_packed_batches": "zarathustra.bus.kafka.batches.count_skipped_batches",
    "zarathustra.bus.kafka.batches.pass_short_records": "zarathustra.bus.kafka.batches.skip_short_records",
    "zarathustra.bus.kafka.batches.pass_unreadable_batches": "zarathustra.bus.kafka.batches.skip_unreadable_batches",
    "zarathustra.bus.kafka.connection.create_no_topics": "zarathustra.bus.kafka.connection.disable_topic_auto_creation",
    "zarathustra.bus.kafka.topic_settings.format_mending": "zarathustra.bus.kafka.topic_settings.format_fix_command",
    "zarathustra.bus.kafka.topic_settings.is_packed_by_brokers": (
        "zarathustra.bus.kafka.topic_settings.is_compressed_by_brokers"
    ),
    **{
        f"zarathustra.chain.deployments.deploy.{name}": f"zarathustra.chain.deployments.factory.{name}"
        for name in ("READ_ATTEMPTS", "READ_PAUSE_S", "build_creation_code")
    },
    "zarathustra.chain.contracts.COMMIT_GAS": "zarathustra.compat.gas_limits.COMMIT_GAS",
    "zarathustra.chain.contracts.PENDING_GAS": "zarathustra.compat.gas_limits.PENDING_GAS",
    "zarathustra.chain.contracts.OPENING_GAS": "zarathustra.compat.gas_limits.OPENING_GAS",
    "zarathustra.chain.operator_sender.MAX_KEEPER_GAS": "zarathustra.compat.gas_limits.MAX_KEEPER_GAS",
    "zarathustra.chain.restaking.backings.READ_GAS": "zarathustra.compat.gas_limits.READ_GAS",
    "zarathustra.chain.restaking.backings.SLASH_GAS": "zarathustra.compat.gas_limits.SLASH_GAS",
    "zarathustra.chain.sending.transactions.TRANSFER_GAS": "zarathustra.compat.gas_limits.TRANSFER_GAS",
    "zarathustra.sdk.competitions.entrant.preferences.ChoiceFile": (
        "zarathustra.sdk.competitions.entrant.preferences.PreferencesFile"
    ),
    "zarathustra.sdk.competitions.entrant.preferences.RelayerChoice": (
        "zarathustra.sdk.competitions.entrant.preferences.Preferences"
    ),
    "zarathustra.sdk.operators.joining.REGISTER_GAS": "zarathustra.compat.gas_limits.REGISTER_GAS",
    "zarathustra.sdk.operators.joining.TRANSFER_GAS": "zarathustra.compat.gas_limits.TRANSFER_GAS",
    "zarathustra.sdk.operators.restaking.RESTAKE_GAS": "zarathustra.compat.gas_limits.RESTAKE_GAS",
    "zarathustra.sdk.projects.quotes.PUBLISH_GAS": "zarathustra.compat.gas_limits.PUBLISH_GAS",
    "zarathustra.sdk.projects.quotes.COMPETITION_GAS": "zarathustra.compat.gas_limits.COMPETITION_GAS",
    "zarathustra.sdk.projects.quotes.SUBMIT_GAS": "zarathustra.compat.gas_limits.SUBMIT_GAS",
    "zarathustra.chain.events.logs.EmptyDoubted": "zarathustra.chain.events.logs.SuspectEmptyLogs",
    "zarathustra.chain.governing.timelock.judge_state": "zarathustra.chain.governing.timelock.derive_operation_state",
    "zarathustra.chain.nodes.gathering.GatheringRpc": "zarathustra.chain.nodes.gathering.BatchingRpc",
    "zarathustra.chain.nodes.rpc.build_identification": "zarathustra.chain.nodes.rpc.build_chain_id_check",
    "zarathustra.chain.sealing.Backing": "zarathustra.chain.restaking.backings.Backing",
    "zarathustra.chain.sending.wallet.PersonSender": "zarathustra.chain.sending.wallet.UserAccountSender",
    "zarathustra.chain.stored.WithheldPlace": "zarathustra.chain.stored.WithheldRewardRef",
    "zarathustra.chain.tokens.Token": "zarathustra.chain.tokens.TokenContract",
    "zarathustra.cli.administrator.calls.read_checked": "zarathustra.cli.administrator.calls.read_verified",
    "zarathustra.cli.context.WholeRange": "zarathustra.cli.context.StrictIntRange",
    "zarathustra.cli.contributor.follow.list_command": "zarathustra.cli.contributor.listing.list_command",
    "zarathustra.cli.contributor.follow.tell_outcome": "zarathustra.cli.contributor.follow.print_outcome",
    "zarathustra.cli.contributor.session.Desk": "zarathustra.cli.contributor.session.Session",
    "zarathustra.cli.contributor.submission.Failures": "zarathustra.cli.contributor.resuming.Failures",
    "zarathustra.cli.contributor.submission.Run": "zarathustra.cli.contributor.resuming.Run",
    "zarathustra.cli.contributor.submission.extensions_option": "zarathustra.cli.contributor.submit.extensions_option",
    "zarathustra.cli.contributor.submission.resume": "zarathustra.cli.contributor.submit.resume",
    "zarathustra.cli.contributor.submission.submit": "zarathustra.cli.contributor.submit.submit",
    "zarathustra.cli.contributor.submission.wait_option": "zarathustra.cli.contributor.submit.wait_option",
    "zarathustra.cli.output.echo_answer": "zarathustra.cli.output.echo_command_result",
    "zarathustra.cli.output.outlive_output": "zarathustra.cli.output.ignore_output_errors",
    "zarathustra.cli.owner.check.show_models": "zarathustra.cli.owner.check.with_scoring_progress",
    "zarathustra.compat.project_folder.fetch_named": "zarathustra.sdk.projects.download.fetch_referenced_file",
    "zarathustra.core.bounded_dict.Newest": "zarathustra.core.bounded_dict.BoundedDict",
    "zarathustra.core.competition.entrant.MAX_BETTER_CLAIMS": "zarathustra.compat.replaced.MAX_BETTER_CLAIMS",
    "zarathustra.core.ssrf.may_reach": "zarathustra.core.ssrf.is_allowed_host",
    "zarathustra.core.task.is_last_time": "zarathustra.core.task.is_near_deadline",
    "zarathustra.core.unknown_keys.add_back": "zarathustra.core.unknown_keys.restore_unknown_entries",
    "zarathustra.core.unknown_keys.find_added": "zarathustra.core.unknown_keys.find_unknown_entries",
    "zarathustra.core.unknown_keys.find_meant": "zarathustra.core.unknown_keys.find_intended_key",
    "zarathustra.datasets.features.CHANNELS": "zarathustra.kinds.images.fitting.CHANNELS",
    "zarathustra.datasets.features.MAX_CLASSES": "zarathustra.kinds.fitting.MAX_CLASSES",
    "zarathustra.datasets.features.MAX_FREQUENT": "zarathustra.kinds.table.fitting.MAX_FREQUENT",
    "zarathustra.datasets.features.MAX_SHOWN": "zarathustra.kinds.fitting.MAX_SHOWN",
    "zarathustra.datasets.features.MIN_FREQUENCY": "zarathustra.kinds.table.fitting.MIN_FREQUENCY",
    "zarathustra.datasets.features.MIN_LIMIT": "zarathustra.kinds.table.fitting.MIN_LIMIT",
    "zarathustra.datasets.features.PROBE_ROWS": "zarathustra.kinds.fitting.PROBE_ROWS",
    "zarathustra.datasets.features.SMALL_RANGE": "zarathustra.kinds.images.fitting.SMALL_RANGE",
    "zarathustra.datasets.features.UNCLIPPED": "zarathustra.kinds.table.fitting.UNCLIPPED",
    "zarathustra.datasets.features.build_features": "zarathustra.kinds.fitting.build_features",
    "zarathustra.datasets.features.fit_features": "zarathustra.kinds.fitting.fit_features",
    "zarathustra.datasets.features.list_categories": "zarathustra.datasets.categories.list_categories",
    "zarathustra.datasets.sources.load_table": "zarathustra.kinds.loading.load_table",
    "zarathustra.exact.grids.add_up_sizes": "zarathustra.exact.grids.sum_magnitudes",
    "zarathustra.exact.grids.drop_tiny": "zarathustra.exact.grids.flush_tiny_to_zero",
    "zarathustra.exact.rows.compute_log_shares": "zarathustra.exact.rows.compute_log_softmax",
    "zarathustra.exact.rows.compute_shares": "zarathustra.exact.rows.compute_softmax",
    "zarathustra.formats.architecture.EXACT_ENGINES": "zarathustra.compat.engine_sets.EXACT_ENGINES",
    "zarathustra.formats.architecture.FLOAT32_ENGINES": "zarathustra.compat.engine_sets.FLOAT32_ENGINES",
    "zarathustra.formats.architecture.LARGE_ENGINES": "zarathustra.compat.engine_sets.LARGE_ENGINES",
    "zarathustra.formats.architecture.PRICES": "zarathustra.compat.engine_sets.PRICES",
    "zarathustra.formats.architecture.SUCCESSORS": "zarathustra.compat.engine_sets.SUCCESSORS",
    "zarathustra.formats.engines.EXACT_ENGINES": "zarathustra.compat.engine_sets.EXACT_ENGINES",
    "zarathustra.formats.engines.FLOAT32_ENGINES": "zarathustra.compat.engine_sets.FLOAT32_ENGINES",
    "zarathustra.formats.engines.LARGE_ENGINES": "zarathustra.compat.engine_sets.LARGE_ENGINES",
    "zarathustra.formats.engines.PRICES": "zarathustra.compat.engine_sets.PRICES",
    "zarathustra.formats.engines.SUCCESSORS": "zarathustra.compat.engine_sets.SUCCESSORS",
    "zarathustra.formats.evaluators.augmentation.find_directions": (
        "zarathustra.formats.evaluators.augmentation.find_spatial_axes"
    ),
    "zarathustra.formats.evaluators.augmentation.parse_changes": (
        "zarathustra.formats.evaluators.augmentation.parse_augmentations"
    ),
    "zarathustra.formats.evaluators.data_set.deal_rows": "zarathustra.formats.evaluators.data_set.sample_row_indices",
    "zarathustra.legacy.exact_engine.rounding.refuse_leak": "zarathustra.legacy.exact_engine.rounding.validate_no_leak",
    "zarathustra.formats.ops.functions.measure_rectifier": "zarathustra.formats.ops.functions.measure_relu",
    "zarathustra.formats.ops.layers.measure_root_norm": "zarathustra.formats.ops.layers.measure_rms_norm",
    "zarathustra.formats.python_evaluator.SOLVERS": "zarathustra.formats.python_imports.SOLVERS",
    "zarathustra.formats.report.name_bound": "zarathustra.formats.report.get_bound_label",
    "zarathustra.legacy.upload_service.pinning.NoSource": "zarathustra.store.writer.NoSource",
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
    "zarathustra.relaying.public_split.load_public_split": "zarathustra.compat.project_bytes.load_public_split",
    "zarathustra.runtime.concurrency.do_together": "zarathustra.runtime.concurrency.run_concurrently",
    "zarathustra.runtime.consumer_loop.bounds.MapLoopSettings": (
        "zarathustra.runtime.consumer_loop.bounds.ConsumerLoopSettings"
    ),
    "zarathustra.runtime.consumer_loop.loop.MapLoop": "zarathustra.runtime.consumer_loop.loop.ConsumerLoop",
    "zarathustra.runtime.consumer_loop.service.build_map_loop": (
        "zarathustra.runtime.consumer_loop.service.build_consumer_loop"
    ),
    "zarathustra.runtime.probes.keep_probing": "zarathustra.runtime.probes.run_probe_loop",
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
    "zarathustra.runtime.settings.list_refusals": "zarathustra.runtime.settings.collect_errors",
    "zarathustra.runtime.web.problems.describe_wrong_address": (
        "zarathustra.runtime.web.problems.describe_routing_error"
    ),
    "zarathustra.sandbox.process.JailedProcess": "zarathustra.sandbox.process.SandboxedProcess",
    "zarathustra.sandbox.process.start_jailed": "zarathustra.sandbox.process.start_sandboxed",
    "zarathustra.sandbox.worker.close_others": "zarathustra.sandbox.worker.close_other_descriptors",
    "zarathustra.sandbox.worker.enter_jail": "zarathustra.sandbox.worker.enter_sandbox",
    "zarathustra.sandbox.worker.serve_jailed": "zarathustra.sandbox.worker.serve_sandboxed",
    "zarathustra.scoring.dispatcher.Desk": "zarathustra.scoring.dispatcher.Dispatcher",
    "zarathustra.scoring.jobs.EngineQuestion": "zarathustra.scoring.jobs.EngineRequest",
    "zarathustra.scoring.jobs.encode_declared": "zarathustra.scoring.jobs.encode_evaluator_settings",
    "zarathustra.scoring.jobs.encode_question": "zarathustra.scoring.jobs.encode_worker_request",
    "zarathustra.scoring.jobs.encode_refusal": "zarathustra.scoring.jobs.encode_error_response",
    "zarathustra.scoring.jobs.max_answer_bytes": "zarathustra.scoring.jobs.max_response_bytes",
    "zarathustra.scoring.jobs.parse_declared": "zarathustra.scoring.jobs.parse_evaluator_settings",
    "zarathustra.scoring.jobs.parse_engine_answer": "zarathustra.scoring.jobs.parse_engine_response",
    "zarathustra.scoring.jobs.raise_refusal": "zarathustra.scoring.jobs.raise_if_error_response",
    "zarathustra.scoring.jobs.read_question": "zarathustra.scoring.jobs.read_request",
    "zarathustra.legacy.exact_engine.ops.build_root_norm": "zarathustra.legacy.exact_engine.ops.build_rms_norm",
    "zarathustra.legacy.exact_engine.ops.compute_turns": "zarathustra.legacy.exact_engine.ops.compute_rotary_tables",
    "zarathustra.legacy.torch_engine.engine.find_loose_libraries": (
        "zarathustra.legacy.torch_engine.engine.find_unpinned_libraries"
    ),
    "zarathustra.legacy.torch_engine.engine.judge_libraries": (
        "zarathustra.legacy.torch_engine.engine.list_cpu_specific_libraries"
    ),
    "zarathustra.scoring.metrics.compute_lost": "zarathustra.scoring.metrics.compute_sample_losses",
    "zarathustra.scoring.metrics.score_lost": "zarathustra.scoring.metrics.score_sample_losses",
    "zarathustra.scoring.next_token.lose_in_blocks": "zarathustra.scoring.next_token.compute_losses_in_blocks",
    "zarathustra.kinds.export.DAY_SECONDS": "zarathustra.kinds.table.export.DAY_SECONDS",
    "zarathustra.kinds.export.ORIGIN_SECONDS": "zarathustra.kinds.table.export.ORIGIN_SECONDS",
    "zarathustra.kinds.export.PATTERN_CATEGORIES": "zarathustra.kinds.table.export.PATTERN_CATEGORIES",
    "zarathustra.kinds.export.SPACE": "zarathustra.kinds.table.export.SPACE",
    "zarathustra.scoring.owner_code.answers.AskedModel": "zarathustra.scoring.owner_code.answers.ModelCallHandler",
    "zarathustra.scoring.owner_code.program.round_both_ways": (
        "zarathustra.scoring.owner_code.program.round_inputs_and_outputs"
    ),
    "zarathustra.scoring.owner_code.program.ModelRefusedError": (
        "zarathustra.scoring.owner_code.model_calls.ModelRefusedError"
    ),
    "zarathustra.scoring.owner_code.program.round_values": "zarathustra.scoring.owner_code.model_calls.round_values",
    "zarathustra.scoring.owner_code.runner.clean_detail": "zarathustra.scoring.owner_code.conversation.clean_detail",
    "zarathustra.scoring.worker.Desk": "zarathustra.scoring.dispatcher.Dispatcher",
    "zarathustra.sdk.accounts.system_keyring.keep_password": "zarathustra.sdk.accounts.system_keyring.save_password",
    "zarathustra.sdk.administration.calls.open_checked": "zarathustra.sdk.administration.calls.open_verified_rpc",
    "zarathustra.sdk.administration.deployer.provide_adapter": (
        "zarathustra.sdk.administration.deployer.find_or_deploy_adapter"
    ),
    "zarathustra.drafting.baselines.network_training.name_layers": (
        "zarathustra.drafting.baselines.network_training.to_named_tensors"
    ),
    "zarathustra.kinds.table.sklearn_models.predict_outputs": (
        "zarathustra.drafting.baselines.network_training.predict_outputs"
    ),
    "zarathustra.sdk.competitions.creating.baseline.find_scale": "zarathustra.drafting.baselines.problem.find_scale",
    "zarathustra.sdk.competitions.creating.creation.MANY_DUPLICATES": (
        "zarathustra.sdk.competitions.creating.hidden_rows.MANY_DUPLICATES"
    ),
    "zarathustra.sdk.competitions.creating.creation.RARE_ROWS": "zarathustra.drafting.labels.RARE_ROWS",
    "zarathustra.sdk.competitions.creating.creation.TEST_SET_IS": (
        "zarathustra.sdk.competitions.creating.hidden_rows.TEST_SET_IS"
    ),
    "zarathustra.sdk.competitions.creating.creation.count_duplicates": (
        "zarathustra.sdk.competitions.creating.hidden_rows.count_duplicates"
    ),
    "zarathustra.sdk.competitions.creating.creation.find_keys": "zarathustra.drafting.splitting.find_keys",
    "zarathustra.sdk.competitions.creating.creation.split_rows": "zarathustra.drafting.splitting.split_rows",
    "zarathustra.sdk.competitions.creating.drafts.BASELINES": "zarathustra.drafting.options.BASELINES",
    "zarathustra.sdk.competitions.creating.drafts.CONSTANT": "zarathustra.drafting.baselines.validation.CONSTANT",
    "zarathustra.sdk.competitions.creating.drafts.DataFile": "zarathustra.datasets.data_file.DataFile",
    "zarathustra.sdk.competitions.creating.drafts.METRICS": "zarathustra.drafting.options.METRICS",
    "zarathustra.sdk.competitions.creating.drafts.Options": "zarathustra.drafting.options.Options",
    "zarathustra.sdk.competitions.creating.drafts.Parts": "zarathustra.drafting.parts.Parts",
    "zarathustra.sdk.competitions.creating.drafts.Progress": "zarathustra.drafting.baselines.validation.Progress",
    "zarathustra.sdk.competitions.creating.drafts.PseudoValues": (
        "zarathustra.drafting.baselines.validation.PseudoValues"
    ),
    "zarathustra.sdk.competitions.creating.drafts.Validation": "zarathustra.drafting.baselines.validation.Validation",
    "zarathustra.sdk.competitions.creating.drafts.count_scorable_rows": (
        "zarathustra.drafting.parts.count_scorable_rows"
    ),
    "zarathustra.sdk.competitions.creating.drafts.describe_scoring": "zarathustra.drafting.parts.describe_scoring",
    "zarathustra.sdk.competitions.creating.drafts.score_outputs": (
        "zarathustra.drafting.baselines.validation.score_outputs"
    ),
    "zarathustra.sdk.competitions.entrant.entering.TEST_SETS": (
        "zarathustra.sdk.competitions.entrant.local_models.TEST_SETS"
    ),
    "zarathustra.sdk.competitions.host.hosting.keep_test_set": (
        "zarathustra.sdk.competitions.host.hosting.save_test_set_copy"
    ),
    "zarathustra.sdk.competitions.host.hosting.try_test_set": (
        "zarathustra.sdk.competitions.host.hosting.validate_baseline_on_test_set"
    ),
    "zarathustra.sdk.competitions.test_set_copies.KeptTestSets": (
        "zarathustra.sdk.competitions.test_set_copies.LocalTestSetStore"
    ),
    "zarathustra.converters.tabular.columns.format_some": "zarathustra.converters.tabular.columns.format_first_values",
    "zarathustra.converters.onnx.ops.layers.convert_recurrence": (
        "zarathustra.converters.onnx.ops.recurrence.convert_recurrence"
    ),
    "zarathustra.converters.onnx.ops.movement.convert_gather": (
        "zarathustra.converters.onnx.ops.indexing.convert_gather"
    ),
    "zarathustra.converters.onnx.ops.movement.convert_one_hot": (
        "zarathustra.converters.onnx.ops.indexing.convert_one_hot"
    ),
    "zarathustra.converters.onnx.ops.movement.mix_along": "zarathustra.converters.onnx.ops.movement.apply_linear_along",
    "zarathustra.converters.onnx.ops.reductions.convert_arg_extremum": (
        "zarathustra.converters.onnx.ops.ranking.convert_arg_extremum"
    ),
    "zarathustra.datasets.tables.layout.count_named": "zarathustra.datasets.tables.layout.count_matching_columns",
    "zarathustra.datasets.tables.table.draw_rows": "zarathustra.datasets.tables.table.sample_row_mask",
    "zarathustra.sdk.evaluation.dry_runs.draw_often": "zarathustra.sdk.evaluation.dry_runs.repeat_evaluation",
    "zarathustra.sdk.evaluation.memorization.measure_recall": (
        "zarathustra.sdk.evaluation.memorization.measure_memorization"
    ),
    "zarathustra.sdk.evaluation.memorization.validate_recall": (
        "zarathustra.sdk.evaluation.memorization.validate_memorization"
    ),
    "zarathustra.sdk.evaluation.preflight.try_competition": (
        "zarathustra.sdk.evaluation.preflight.run_competition_preflight"
    ),
    "zarathustra.sdk.evaluation.preflight.try_drawings": "zarathustra.sdk.evaluation.preflight.score_on_random_seeds",
    "zarathustra.sdk.evaluation.preflight.try_evaluator": (
        "zarathustra.sdk.evaluation.preflight.run_evaluator_preflight"
    ),
    "zarathustra.sdk.evaluation.probes.build_wrong_probes": "zarathustra.sdk.evaluation.probes.build_invalid_probes",
    "zarathustra.sdk.evaluation.rare_data.validate_drawings": (
        "zarathustra.sdk.evaluation.rare_data.validate_sampled_data"
    ),
    "zarathustra.sdk.evaluation.win_probability.estimate_chance": (
        "zarathustra.sdk.evaluation.win_probability.estimate_promotion_probability"
    ),
    "zarathustra.sdk.inference.predictor.ARRAY_FILES": "zarathustra.kinds.images.inputs.ARRAY_FILES",
    "zarathustra.sdk.inference.predictor.IMAGE_MODES": "zarathustra.kinds.images.inputs.IMAGE_MODES",
    "zarathustra.sdk.network.web3.Web3Door": "zarathustra.sdk.network.web3.Web3Connector",
    "zarathustra.sdk.operators.restaking.read_stale_backings": (
        "zarathustra.sdk.operators.restaking.refresh_stale_backings"
    ),
    "zarathustra.sdk.operators.transactions.fetch_seat": (
        "zarathustra.sdk.operators.transactions.fetch_operator_set_entry"
    ),
    "zarathustra.sdk.projects.defaults.ONES": "zarathustra.drafting.baselines.networks.ONES",
    "zarathustra.sdk.projects.defaults.build_random_parameters": (
        "zarathustra.drafting.baselines.networks.build_random_parameters"
    ),
    "zarathustra.sdk.projects.documents.tidy_document": "zarathustra.sdk.projects.documents.normalize_document",
    "zarathustra.sdk.projects.download.fetch_named": "zarathustra.sdk.projects.download.fetch_referenced_file",
    "zarathustra.sdk.projects.folder.build_table": "zarathustra.compat.project_bytes.build_table",
    "zarathustra.sdk.projects.folder.read_model_file": "zarathustra.compat.project_bytes.read_model_file",
    "zarathustra.sdk.projects.gates.name_data": "zarathustra.sdk.projects.gates.compute_data_digest",
    "zarathustra.sdk.projects.gates.name_gate": "zarathustra.sdk.projects.gates.set_project_gate",
    "zarathustra.sdk.projects.preprocessing.keep_preprocessing_link": (
        "zarathustra.sdk.projects.preprocessing.copy_preprocessing_link"
    ),
    "zarathustra.sdk.projects.significance.add_level": "zarathustra.sdk.projects.significance.add_significance_level",
    "zarathustra.sdk.projects.uploads.ANSWER_SECONDS": "zarathustra.gateways.uploads.ANSWER_SECONDS",
    "zarathustra.sdk.projects.uploads.CONTENT_TOO_LARGE": "zarathustra.runtime.uploads.sender.CONTENT_TOO_LARGE",
    "zarathustra.sdk.projects.uploads.FREE_BYTES": "zarathustra.gateways.uploads.FREE_BYTES",
    "zarathustra.sdk.projects.uploads.KNOCK_SECONDS": "zarathustra.runtime.uploads.sender.KNOCK_SECONDS",
    "zarathustra.sdk.projects.uploads.LAG_ATTEMPTS": "zarathustra.gateways.uploads.LAG_ATTEMPTS",
    "zarathustra.sdk.projects.uploads.LAG_SECONDS": "zarathustra.gateways.uploads.LAG_SECONDS",
    "zarathustra.sdk.projects.uploads.MAX_ANSWER_BYTES": "zarathustra.runtime.uploads.sender.MAX_RESPONSE_BYTES",
    "zarathustra.sdk.projects.uploads.MAX_CAUSE": "zarathustra.system.http_client.MAX_CAUSE",
    "zarathustra.sdk.projects.uploads.DropBox": "zarathustra.sdk.projects.uploads.UploadService",
    "zarathustra.sdk.projects.uploads.find_drop_box": "zarathustra.sdk.projects.uploads.find_project_upload_service",
    "zarathustra.sdk.publishing.owner.warn_of_engine": "zarathustra.sdk.publishing.owner.check_engine_rounding",
    "zarathustra.sdk.submissions.contributor.draw_ticket": "zarathustra.sdk.submissions.contributor.create_ticket",
    "zarathustra.sdk.submissions.contributor.hand_in": "zarathustra.sdk.submissions.contributor.upload_model",
    "zarathustra.sdk.submissions.contributor.handing_in": "zarathustra.sdk.submissions.contributor.uploading_model",
    "zarathustra.sdk.submissions.contributor.keep_ticket": (
        "zarathustra.sdk.submissions.contributor.save_or_reuse_ticket"
    ),
    "zarathustra.sdk.submissions.contributor.list_same": "zarathustra.sdk.submissions.contributor.find_open_tickets",
    "zarathustra.sdk.submissions.contributor.read_kept_parameters": (
        "zarathustra.sdk.submissions.contributor.read_saved_parameters"
    ),
    "zarathustra.sdk.submissions.flow.go_on": "zarathustra.sdk.submissions.flow.resume_submission",
    "zarathustra.sdk.submissions.tickets.draw_salt": "zarathustra.sdk.submissions.tickets.generate_salt",
    "zarathustra.sdk.submissions.tickets.take_bytes": "zarathustra.sdk.submissions.tickets.parse_hex_field",
    "zarathustra.sdk.submissions.tickets.take_number": "zarathustra.sdk.submissions.tickets.parse_uint_field",
    "zarathustra.sdk.templates.public_rows.CHANNELS": "zarathustra.drafting.baselines.networks.CHANNELS",
    "zarathustra.sdk.templates.public_rows.COMPETITION_HIDDEN": (
        "zarathustra.drafting.baselines.networks.COMPETITION_HIDDEN"
    ),
    "zarathustra.sdk.templates.public_rows.HIDDEN": "zarathustra.drafting.baselines.networks.HIDDEN",
    "zarathustra.sdk.templates.public_rows.INPUT": "zarathustra.drafting.tensors.INPUT",
    "zarathustra.sdk.templates.public_rows.Layer": "zarathustra.drafting.baselines.networks.Layer",
    "zarathustra.sdk.templates.public_rows.OUTPUT": "zarathustra.drafting.baselines.networks.OUTPUT",
    "zarathustra.sdk.templates.public_rows.TARGET": "zarathustra.drafting.tensors.TARGET",
    "zarathustra.sdk.templates.public_rows.describe_network": (
        "zarathustra.drafting.baselines.networks.describe_network"
    ),
    "zarathustra.sdk.templates.public_rows.encode_document": "zarathustra.formats.strict_json.encode_document",
    "zarathustra.sdk.templates.public_rows.name_project": "zarathustra.sdk.templates.public_rows.build_default_title",
    "zarathustra.sdk.templates.texts.BLOCKS": "zarathustra.kinds.text.model.BLOCKS",
    "zarathustra.sdk.templates.texts.HEADS": "zarathustra.kinds.text.model.HEADS",
    "zarathustra.sdk.templates.texts.INPUT": "zarathustra.kinds.text.model.INPUT",
    "zarathustra.sdk.templates.texts.LENGTH": "zarathustra.kinds.text.model.LENGTH",
    "zarathustra.sdk.templates.texts.MANY_REPEATS": "zarathustra.kinds.text.competition.MANY_REPEATS",
    "zarathustra.sdk.templates.texts.MAX_HIDDEN_SEQUENCES": "zarathustra.datasets.splits.MAX_HIDDEN_ROWS",
    "zarathustra.sdk.templates.texts.OUTPUT": "zarathustra.kinds.text.model.OUTPUT",
    "zarathustra.sdk.templates.texts.PASSAGE": "zarathustra.kinds.text.competition.PASSAGE",
    "zarathustra.sdk.templates.texts.SAMPLED_PASSAGES": "zarathustra.kinds.text.competition.SAMPLED_PASSAGES",
    "zarathustra.sdk.templates.texts.SHORTEST": "zarathustra.kinds.text.model.SHORTEST",
    "zarathustra.sdk.templates.texts.WIDTH": "zarathustra.kinds.text.baseline.WIDTH",
    "zarathustra.sdk.templates.texts.build_text_parts": "zarathustra.kinds.text.competition.build_text_parts",
    "zarathustra.sdk.templates.texts.encode_text": "zarathustra.kinds.text.model.encode_text",
    "zarathustra.sdk.templates.texts.load_tokenizer": "zarathustra.datasets.tokens.load_tokenizer",
    "zarathustra.sdk.templates.texts.split_text": "zarathustra.kinds.text.competition.split_text",
    "zarathustra.sdk.templates.texts.warn_of_repeats": "zarathustra.kinds.text.competition.check_text_overlap",
    "zarathustra.starter_kit.brief.write_gain": "zarathustra.starter_kit.brief.format_micro_gain",
    "zarathustra.starter_kit.brief.write_score": "zarathustra.starter_kit.brief.format_micro_score",
    "zarathustra.starter_kit.open_training.build_open_script": "zarathustra.compat.starter_scripts.build_open_script",
    "zarathustra.starter_kit.problem.describe_problem": "zarathustra.compat.starter_scripts.describe_problem",
    "zarathustra.kinds.table.files.INPUT": "zarathustra.drafting.tensors.INPUT",
    "zarathustra.kinds.table.files.TARGET": "zarathustra.drafting.tensors.TARGET",
    "zarathustra.starter_kit.training.build_notebook": "zarathustra.starter_kit.scripts.build_notebook",
    "zarathustra.starter_kit.training.build_script": "zarathustra.starter_kit.scripts.build_script",
    "zarathustra.starter_kit.training.build_steps": "zarathustra.compat.starter_scripts.build_steps",
    "zarathustra.starter_kit.training.write_owner_script": "zarathustra.kinds.scripts.write_owner_script",
    "zarathustra.starter_kit.training.write_settings": "zarathustra.compat.starter_scripts.write_settings",
    "zarathustra.starter_kit.training.write_training": "zarathustra.compat.starter_scripts.write_training",
    "zarathustra.store.blocks.noticing_no_room": "zarathustra.store.blocks.translate_disk_full_errors",
    "zarathustra.store.fetch.read_bounded": "zarathustra.compat.replaced_http.read_bounded",
    "zarathustra.store.pin_names.choose_name": "zarathustra.store.pin_names.choose_pin_name",
    "zarathustra.store.pin_names.name_end": "zarathustra.store.pin_names.format_pin_name",
    "zarathustra.system.sqlite_errors.noticing_full_disk": (
        "zarathustra.system.sqlite_errors.translate_sqlite_full_errors"
    ),
    "zarathustra.telemetry.otlp.CalmExporter": "zarathustra.telemetry.otlp.QuietSpanExporter",
    "zarathustra.sdk.training.starter_kit.build_kit": "zarathustra.compat.project_bytes.build_kit",
    "services.notifier.wiring.open_tokens": "services.notifier.wiring.open_erc20_lookup",
    "services.portal.derived.schema.TableHead": "zarathustra.kinds.previews.schema.TableHead",
    "zarathustra.drafting.splitting.load_table_and_split_keys": "zarathustra.kinds.loading.load_table_and_split_keys",
    "zarathustra.legacy.torch_converter.verification.copy_module": "zarathustra.converters.torch_utils.copy_module",
    "zarathustra.sdk.projects.documents.encode_document": "zarathustra.formats.strict_json.encode_document",
    "zarathustra.starter_kit.pretrained_training.build_photo_script": (
        "zarathustra.kinds.images.script.build_photo_script"
    ),
    "zarathustra.starter_kit.pretrained_training.build_sentence_script": (
        "zarathustra.kinds.sentences.script.build_sentence_script"
    ),
    "zarathustra.starter_kit.pretrained_training.find_guide": "zarathustra.kinds.registry.find_guide",
}

# "module.Class.old_method" -> new method, with the current names of the module and the class.
RENAMED_METHODS: Final[dict[str, str]] = {
    "services.aggregator.fold_loop.FoldLoop.forget_early": "drop_deferred",
    "services.aggregator.fold_loop.FoldLoop.list_early": "list_deferred",
    "services.aggregator.progress.Progress.count_unfolded": "count_unprocessed",
    "services.aggregator.progress.Progress.note_folded": "mark_processed",
    "services.gateway.competitions.Competitions.name_pin_end": "fetch_pin_expiry",
    "services.notifier.outbox.File.check_room": "check_free_space",
    "services.notifier.outbox.Outbox.forget_old": "delete_expired",
    "services.performer.restaking.RestakingWatcher.list_readings": "list_refresh_calls",
    "services.validator.admission.Decisions.check_place": "check_capacity",
    "services.validator.admission.Decisions.find_answer": "find_cached_response",
    "zarathustra.bus.lease.Lease.keep_only": "set_state_filter",
    "zarathustra.bus.memory.MemoryBroker.wait_for_news": "wait_for_change",
    "zarathustra.chain.events.logs.Pace.note_refusal": "shrink_range",
    "zarathustra.chain.events.logs.Pace.note_witness_refusal": "disable_pruning_probe",
    "zarathustra.chain.nodes.endpoints.Endpoint.count_look": "record_head_check",
    "zarathustra.chain.nodes.endpoints.Endpoint.get_batch": "get_batch_limit",
    "zarathustra.chain.nodes.endpoints.Endpoint.get_rest": "get_backoff_seconds",
    "zarathustra.chain.nodes.endpoints.Endpoint.note_batch": "limit_batch_size",
    "zarathustra.chain.nodes.endpoints.Endpoint.note_lag": "mark_lagging",
    "zarathustra.chain.nodes.endpoints.Endpoints.find_pause": "find_rate_limit_wait",
    "zarathustra.chain.nodes.endpoints.Endpoints.judge_heads": "demote_lagging",
    "zarathustra.formats.architecture.Architecture.is_exact": "is_bit_exact",
    "zarathustra.formats.open_architecture.OpenArchitecture.is_exact": "is_bit_exact",
    "zarathustra.formats.open_architecture.OpenArchitecture.is_late": "has_lazy_logits",
    "zarathustra.formats.python_evaluator.PythonEvaluator.asked_samples": "max_samples_per_round",
    "zarathustra.operator.chain_state.task_updates.TaskUpdates.fetch_news": "fetch_task_changes",
    "zarathustra.runtime.health.Health.get_standing": "get_stalled_loops",
    "zarathustra.runtime.health.Health.get_waiting": "get_unmet_conditions",
    "zarathustra.runtime.rate_limits.per_block.PerBlockLimiter.has_place": "has_capacity",
    "zarathustra.runtime.watchdog.Watchdog.keep_feeding": "run_reset_loop",
    "zarathustra.converters.graph.precision.Evidence.choose_reading": "infer_precision",
    "zarathustra.legacy.exact_engine.graph.Graph.iter_late": "iter_deferred_outputs",
    "zarathustra.signing.signer.LocalSigner.learn_votes": "import_signed_votes",
    "zarathustra.store.blocks.DirectoryBlocks.get_again": "get_and_touch",
    "zarathustra.store.blocks.DirectoryBlocks.give_again": "touch_block",
    "zarathustra.store.blocks.DirectoryBlocks.is_given_again": "touch_if_intact",
    "zarathustra.store.blocks.DirectoryBlocks.remove_given_before": "remove_if_unused_since",
}

# module -> (function, method or dataclass; old keyword; new keyword)
RENAMED_ARGUMENTS: Final[dict[str, list[tuple[str, str, str]]]] = {
    "zarathustra.core.decision": [("decide", "is_exact", "is_reproducible")],
    "zarathustra.formats.architecture": [
        ("Architecture", "is_late", "has_lazy_logits"),
        ("build_architecture", "is_late", "has_lazy_logits"),
    ],
    "zarathustra.formats.ops.operations": [("Operation", "is_exact", "needs_bit_exact_engine")],
    "zarathustra.formats.work": [("Effort", "is_late", "has_lazy_logits")],
    "zarathustra.operator.assessment": [("Assessment", "is_exact", "is_reproducible")],
    "zarathustra.scoring.owner_code.runner": [
        ("OwnerCode.score", "is_exact", "is_bit_exact"),
        ("build_round_job", "is_exact", "is_bit_exact"),
    ],
}
