<?xml version="1.0" encoding="UTF-8"?>
<testsuites tests="2" failures="1" errors="0" time="0.640000">
  <testsuite name="elara" tests="2" failures="1" errors="0" time="0.640000">
    <testcase classname="elara.raft-kv" name="west-coast-partition without majority-quorum seed 7" time="0.320000">
      <failure type="state-machine-safety" message="index 812 was applied with two contents">state-machine-safety: index 812 was applied with two contents
  31.500000s e1 applied 812 (write k3 &lt;40&gt;)
  31.500000s w1 applied 812 (write k3 &lt;41&gt;)
replay: elara run west-coast-partition --seed 7 --without majority-quorum</failure>
    </testcase>
    <testcase classname="elara.raft-kv" name="west-coast-partition without majority-quorum seed 7" time="0.320000"/>
  </testsuite>
</testsuites>
