"""Tests of the advice that commands give after a real connection has failed."""

import ssl

import pytest
from aiohttp import test_utils, web

from tests.kit.signing.certificates import make_certificates
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.cli.errors import MAY_HAVE_MOVED, describe_error
from zarathustra.core.errors import ZarathustraError
from zarathustra.sdk.network.published import fetch_network_file


async def call_node(url):
    async with HttpRpc([url], chain_id=1) as rpc:
        await rpc.call("eth_blockNumber")


@pytest.mark.parametrize("connect", [call_node, fetch_network_file])
async def test_private_certificate_authority_is_named(connect, tmp_path):
    files, tls = make_certificates(tmp_path, "127.0.0.1"), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(files.cert_file, files.key_file)
    server = test_utils.TestServer(web.Application())
    await server.start_server(ssl=tls)
    async with server:
        with pytest.raises(ZarathustraError) as failure:
            await connect(str(server.make_url("")))
    advice = describe_error(failure.value)
    assert ("SSL_CERT_FILE" in advice, MAY_HAVE_MOVED in advice) == (True, False)
