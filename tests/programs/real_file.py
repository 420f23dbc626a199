"""Makes ids of the content of a real file, which a test changes from run to run: real_file.py PATH"""

import sys

import node

with open(sys.argv[1]) as file:
    prefix = file.read()
for count, (request, _) in enumerate(node.messages()):
    node.reply(request, id=f"{prefix}-{count}")
