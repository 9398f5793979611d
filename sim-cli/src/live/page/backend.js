// Sends the page's commands to `serf-sim live`.

export async function send(command) {
  try {
    const headers = { 'Content-Type': 'application/json' };
    const response = await fetch('/wish', { method: 'POST', headers, body: JSON.stringify(command) });
    return response.ok ? await response.json() : { wrong: await response.text() };
  } catch {
    return { wrong: 'serf-sim has ended' };
  }
}
