-- The relayer's database as release 0.6.0 created it.
CREATE TABLE IF NOT EXISTS identity (value BLOB NOT NULL);
CREATE TABLE IF NOT EXISTS competitions (
    project INTEGER PRIMARY KEY, split_rows INTEGER NOT NULL DEFAULT 0,
    over_at_block INTEGER, is_closed INTEGER NOT NULL DEFAULT 0);
CREATE TABLE IF NOT EXISTS files (
    project INTEGER, name TEXT, size INTEGER NOT NULL, content BLOB NOT NULL, PRIMARY KEY (project, name));
CREATE INDEX IF NOT EXISTS file_sizes ON files (project, size);
CREATE TABLE IF NOT EXISTS gas (
    nonce INTEGER PRIMARY KEY, time INTEGER NOT NULL, purpose TEXT NOT NULL, project INTEGER NOT NULL,
    gwei INTEGER NOT NULL);
CREATE INDEX IF NOT EXISTS gas_times ON gas (time);
CREATE TABLE IF NOT EXISTS entries (
    project INTEGER, account BLOB, commitment BLOB, state TEXT NOT NULL, queued_at REAL NOT NULL,
    check_at_block INTEGER, PRIMARY KEY (project, account, commitment));
CREATE INDEX IF NOT EXISTS entry_states ON entries (state, project);
CREATE TABLE IF NOT EXISTS uploads (
    project INTEGER, account BLOB, file_hash BLOB, score INTEGER NOT NULL, time INTEGER NOT NULL, signature BLOB,
    PRIMARY KEY (project, account, file_hash));
CREATE TABLE IF NOT EXISTS links (
    project INTEGER, account BLOB, commitment BLOB, file_hash BLOB NOT NULL, is_left INTEGER NOT NULL,
    time INTEGER NOT NULL, PRIMARY KEY (project, account, commitment));
CREATE TABLE IF NOT EXISTS picks (project INTEGER, account BLOB, request TEXT NOT NULL, PRIMARY KEY (project, account));
CREATE TABLE IF NOT EXISTS joins (project INTEGER, account BLOB, code BLOB NOT NULL, PRIMARY KEY (project, account));
CREATE TABLE IF NOT EXISTS revocations (
    project INTEGER, code BLOB, signature BLOB NOT NULL, PRIMARY KEY (project, code));
CREATE TABLE IF NOT EXISTS rules (project INTEGER PRIMARY KEY, counts_best INTEGER NOT NULL);
CREATE TABLE IF NOT EXISTS upgraded_accounts (account BLOB PRIMARY KEY);
CREATE TABLE IF NOT EXISTS board (
    project INTEGER, account BLOB, score INTEGER NOT NULL, time INTEGER NOT NULL, file_hash BLOB NOT NULL,
    signature BLOB NOT NULL, PRIMARY KEY (project, account));
CREATE TABLE IF NOT EXISTS baselines (project INTEGER PRIMARY KEY, score INTEGER NOT NULL, step INTEGER NOT NULL);
CREATE TABLE IF NOT EXISTS thresholds (project INTEGER PRIMARY KEY, score INTEGER);
CREATE TABLE IF NOT EXISTS notes (
    project INTEGER, account BLOB, commitment BLOB, time INTEGER NOT NULL, file_hash BLOB NOT NULL,
    request TEXT NOT NULL, PRIMARY KEY (project, account, commitment));
CREATE TABLE IF NOT EXISTS choices (
    project INTEGER, account BLOB, request TEXT NOT NULL, state TEXT NOT NULL, detail TEXT NOT NULL,
    check_at_block INTEGER, PRIMARY KEY (project, account));
CREATE TABLE IF NOT EXISTS models (
    project INTEGER, account BLOB, commitment BLOB, min_gain INTEGER NOT NULL, signature BLOB NOT NULL,
    is_early INTEGER NOT NULL, is_private INTEGER, sender BLOB NOT NULL, file TEXT NOT NULL,
    is_encrypted INTEGER NOT NULL DEFAULT 0, cid TEXT NOT NULL, salt BLOB NOT NULL,
    work INTEGER NOT NULL DEFAULT 0, seconds INTEGER NOT NULL DEFAULT 10,
    registered_at INTEGER, score INTEGER, gain INTEGER, problem TEXT NOT NULL, obstacle TEXT NOT NULL,
    attempts INTEGER NOT NULL, retry_at INTEGER NOT NULL DEFAULT 0, sequence INTEGER NOT NULL DEFAULT 0,
    public_score INTEGER, stored_at INTEGER NOT NULL DEFAULT 0, PRIMARY KEY (project, account, commitment));
CREATE TABLE IF NOT EXISTS release_keys (project INTEGER PRIMARY KEY, public BLOB NOT NULL, private BLOB);
CREATE TABLE IF NOT EXISTS loans (
    project INTEGER PRIMARY KEY, token BLOB NOT NULL, reserved TEXT NOT NULL, staked TEXT NOT NULL, lost TEXT NOT NULL,
    fees TEXT NOT NULL, extended_in TEXT NOT NULL, claims_sent INTEGER NOT NULL, claimed_at INTEGER NOT NULL,
    ended_at INTEGER, promised_gas INTEGER NOT NULL DEFAULT 2500000);
CREATE TABLE IF NOT EXISTS payments (
    transaction_hash BLOB PRIMARY KEY, project INTEGER NOT NULL, amount TEXT NOT NULL, gas_credit TEXT NOT NULL,
    reserved_bytes INTEGER NOT NULL, reserved_seconds INTEGER NOT NULL);
CREATE TABLE IF NOT EXISTS reports (
    project INTEGER, account BLOB, commitment BLOB, score INTEGER NOT NULL, PRIMARY KEY (project, account, commitment));
CREATE TABLE IF NOT EXISTS code_links (
    project INTEGER, account BLOB, url TEXT NOT NULL, time INTEGER NOT NULL, signature BLOB NOT NULL,
    PRIMARY KEY (project, account));
CREATE TABLE IF NOT EXISTS write_ups (
    project INTEGER PRIMARY KEY, account BLOB NOT NULL, text TEXT NOT NULL, time INTEGER NOT NULL,
    signature BLOB NOT NULL);
CREATE TABLE IF NOT EXISTS withdrawals (
    project INTEGER, account BLOB, request TEXT NOT NULL, state TEXT NOT NULL, detail TEXT NOT NULL DEFAULT '',
    transactions INTEGER NOT NULL DEFAULT 0, payee TEXT NOT NULL DEFAULT '', retry_at INTEGER DEFAULT 0,
    PRIMARY KEY (project, account));
CREATE TABLE IF NOT EXISTS names (
    account BLOB PRIMARY KEY, name TEXT NOT NULL, normalized TEXT UNIQUE, time INTEGER NOT NULL,
    signature BLOB NOT NULL);
CREATE TABLE IF NOT EXISTS teams (
    account BLOB PRIMARY KEY, members TEXT NOT NULL, time INTEGER NOT NULL, signature BLOB NOT NULL);
CREATE TABLE IF NOT EXISTS subscriptions (
    account BLOB PRIMARY KEY, target TEXT NOT NULL, time INTEGER NOT NULL, secret TEXT NOT NULL UNIQUE,
    is_confirmed INTEGER NOT NULL);
CREATE TABLE IF NOT EXISTS superseded (time INTEGER, text_hash BLOB, PRIMARY KEY (time, text_hash));
CREATE TABLE IF NOT EXISTS outbox (
    account BLOB, project INTEGER, kind TEXT, data TEXT NOT NULL, attempts INTEGER NOT NULL DEFAULT 0, due INTEGER,
    PRIMARY KEY (account, project, kind));
CREATE INDEX IF NOT EXISTS outbox_due ON outbox (due);
CREATE VIEW IF NOT EXISTS running AS SELECT project FROM competitions WHERE NOT is_closed;
CREATE VIEW IF NOT EXISTS entrants AS
    SELECT project, account FROM entries WHERE state != 'missed' UNION SELECT project, account FROM board
    UNION SELECT project, account FROM models UNION SELECT project, account FROM reports
    UNION SELECT project, account FROM choices WHERE state != 'missed';
PRAGMA user_version = 3;
