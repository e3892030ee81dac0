/** Serves a new repository at /team/shop.git over HTTPS. Arguments: ADDRESS DIRECTORY PEM_FILE LOGIN. */
import { readFileSync } from 'node:fs';
import { request } from 'node:http';
import { createServer } from 'node:https';
import { TestRepository } from '../../../support/git-repository.ts';

const [address, directory = '', pemFile = '', login = ''] = process.argv.slice(2);
const repository = new TestRepository(directory);
repository.git('config', 'http.receivepack', 'true');
repository.git('config', 'receive.denyCurrentBranch', 'ignore');
const { url } = await repository.serve(login);
const pem = readFileSync(pemFile);
createServer({ cert: pem, key: pem }, (incoming, outgoing) => {
  const { method, headers } = incoming;
  const options = { method, headers, path: incoming.url?.replace('/team', ''), agent: false };
  incoming.pipe(
    request(url, options, (response) => {
      response.pipe(outgoing.writeHead(response.statusCode ?? 502, response.headers));
    }),
  );
}).listen(443, address);
