"""Resumable uploads, block by block, to any route of a gateway or a relayer that takes a file.

POST {route}/blocks               the body is the file's manifest. 202 {"upload": "…", "missing": [0, 1, …]},
                                  or the route's own response once no block is missing
POST /v1/uploads/{upload}/{n}     200; the body is block n. 404 if the server has dropped the upload
POST /v1/uploads/probe            200; the body is at most one block, and is discarded
"""
