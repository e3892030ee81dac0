/** A forward proxy that resolves no name: whatever it is asked for, it connects to that port on loopback. */
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import { connect } from 'node:net';
import { pipeline } from 'node:stream';
import type { TestContext } from 'node:test';

export async function startProxy(t: TestContext, server = createServer()) {
  const proxy = { host: '', seen: [], sockets: new Set(), answer: 200 as number | 'nothing' };
  const admits = ({ method, url, headers, socket }): boolean => {
    proxy.seen.push([method, url, headers['proxy-authorization']]);
    if (proxy.answer === 'nothing') socket.resume().on('end', () => socket.destroy());
    else if (proxy.answer !== 200) socket.end(`HTTP/1.1 ${proxy.answer} No\r\n\r\n`);
    return proxy.answer === 200;
  };
  server.on('connection', (socket) => {
    proxy.sockets.add(socket.on('close', () => proxy.sockets.delete(socket)).on('error', () => {}));
  });
  server.on('connect', (message, socket) => {
    if (!admits(message)) return;
    socket.write('HTTP/1.1 200 OK\r\n\r\n');
    pipeline(socket, connect(Number(message.url.split(':').at(-1)), '127.0.0.1'), socket, () => {});
  });
  server.on('request', (message, response) => {
    if (!admits(message)) return;
    const { method, headers, url } = message;
    const onward = request(url, { hostname: '127.0.0.1', method, headers, agent: false }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode, answer.headers)),
    );
    pipeline(message, onward, () => {});
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  proxy.host = `127.0.0.1:${server.address().port}`;
  t.after(() => {
    server.close();
    for (const socket of proxy.sockets) socket.destroy();
  });
  return proxy;
}
