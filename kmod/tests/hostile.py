#!/usr/bin/env python3
# SPDX-License-Identifier: GPL-2.0-only
"""A server that lies: stands between the guest and the servers of the cluster, and changes their answers.

Usage: hostile.py MODE-FILE SECRETS. The file has the name of one of the functions below, which changes each answer from then on. The guest
mounts registry=127.0.0.2:10001; the map then names this address for all servers. It uses the credentials in the folder SECRETS.
"""
import asyncio
import contextlib
import pathlib
import random
import re
import ssl
import struct
import sys

HEADER = struct.Struct('<4sBBHQIIII')
MASK = (1 << 64) - 1
HELLO, SHARD, REGISTRY = 1, 16, 19
LISTING, LINKED = 3, 14
ROOT = 1 << 51
SECRETS = pathlib.Path(sys.argv[2])
chance = random.Random(1)
listings = {}
listening = set()


def sum_of(head):
    """XXH64 of less than 32 bytes."""
    first, second, third, fourth, fifth = (
        0x9E3779B185EBCA87, 0xC2B2AE3D27D4EB4F, 0x165667B19E3779F9, 0x85EBCA77C2B2AE63, 0x27D4EB2F165667C5)

    def rotate(value, by):
        return (value << by | value >> 64 - by) & MASK

    total = fifth + len(head)
    at = 0
    while at + 8 <= len(head):
        lane = rotate(int.from_bytes(head[at:at + 8], 'little') * second & MASK, 31) * first & MASK
        total = (rotate(total ^ lane, 27) * first + fourth) & MASK
        at += 8
    if at + 4 <= len(head):
        total = (rotate(total ^ int.from_bytes(head[at:at + 4], 'little') * first & MASK, 23) * second + third) & MASK
    total = (total ^ total >> 33) * second & MASK
    total = (total ^ total >> 29) * third & MASK
    return total ^ total >> 32


def varint(value):
    out = bytearray()
    while value >= 0x80:
        out.append(value & 0x7F | 0x80)
        value >>= 7
    return bytes(out) + bytes([value])


def honest(kind, body, payload):
    return body, payload


def lists_for_ever(kind, body, payload):
    """Says the same names again and again, and that more follow."""
    if kind == SHARD and body[:2] == bytes([0, LISTING]) and len(body) > 4:
        body = listings.setdefault('first', body[:-1] + b'\1')
    return body, payload


def makes_the_root(kind, body, payload):
    """Says that each file that is made is the root directory."""
    if kind == SHARD and body[:2] == bytes([0, LINKED]):
        body = bytes([0, LINKED]) + varint(ROOT) + b'\0'
    return body, payload


def at_random(kind, body, payload):
    """Leaves half of the answers as they are, so that programs come far."""
    body, payload = bytearray(body), bytearray(payload)
    what = chance.randrange(12)
    if what < 4 and body:
        for _ in range(chance.randint(1, 3)):
            body[chance.randrange(min(len(body), 80))] = chance.choice([0, 1, 0x7F, 0x80, 0xFF, chance.randrange(256)])
    elif what == 4:
        del body[chance.randrange(len(body) + 1):]
    elif what == 5:
        body += chance.randbytes(chance.randrange(3000))
    elif what == 6 and payload:
        payload[chance.randrange(len(payload))] ^= 1
    elif what == 7 and chance.random() < 0.1:
        raise ConnectionError('hangs up')
    return bytes(body), bytes(payload)


MODES = {mode.__name__: mode for mode in (honest, lists_for_ever, makes_the_root, at_random)}


async def copy(reader, writer):
    while data := await reader.read(1 << 16):
        writer.write(data)
        await writer.drain()


async def answer(reader, writer):
    while True:
        head = await reader.readexactly(HEADER.size)
        magic, version, flags, kind, request, deadline, body_len, payload_len, _ = HEADER.unpack(head)
        body, payload = await reader.readexactly(body_len), await reader.readexactly(payload_len)
        if kind == REGISTRY:
            for port in re.findall(rb'127\.0\.0\.1:(\d+)', body):
                await listen(int(port))
            body = body.replace(b'127.0.0.1:', b'127.0.0.2:')
        elif kind != HELLO:
            with open(sys.argv[1], encoding='ascii') as file:
                body, payload = MODES[file.read().strip()](kind, body, payload)
        head = HEADER.pack(magic, version, flags, kind, request, deadline, len(body), len(payload), 0)[:28]
        writer.write(head + struct.pack('<I', sum_of(head) & 0xFFFFFFFF) + body + payload)
        await writer.drain()


def tls_context(side, credential):
    context = ssl.SSLContext(side)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.load_cert_chain(credential)
    return context


async def pose_as(port, as_client):
    """Returns a context with the credential of the server at that port."""
    _, writer = await asyncio.open_connection('127.0.0.1', port, ssl=as_client)
    capability = ssl.DER_cert_to_PEM_cert(writer.get_extra_info('ssl_object').getpeercert(True))
    writer.close()
    credential = next(file for file in SECRETS.rglob('*') if file.is_file() and capability in file.read_text())
    context = tls_context(ssl.PROTOCOL_TLS_SERVER, credential)
    context.num_tickets = 0
    return context


async def listen(port):
    if port in listening:
        return
    listening.add(port)
    as_client = tls_context(ssl.PROTOCOL_TLS_CLIENT, SECRETS / 'client')

    async def serve(reader, writer):
        server = None
        try:
            from_server, server = await asyncio.open_connection('127.0.0.1', port, ssl=as_client)
            tasks = [asyncio.create_task(copy(reader, server)), asyncio.create_task(answer(from_server, writer))]
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
        except OSError:
            pass
        finally:
            writer.close()
            if server:
                server.close()

    with contextlib.suppress(OSError):  # the map also names servers of HTTP
        await asyncio.start_server(serve, '127.0.0.2', port, ssl=await pose_as(port, as_client))


async def main():
    await listen(10001)
    await asyncio.Event().wait()


asyncio.run(main())
